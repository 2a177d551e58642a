/** Makes a remote A2A agent an agent of the mesh. */
import { randomUUID } from 'node:crypto';
import { TaskState } from '@a2a-js/sdk';
import { checkCall } from '../../base/checks/arguments.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import type { AgentMetadata, CallContext, Mesh, Registration, Value } from '../../index.ts';
import { clientFor, describe, fetchCard, idOf } from './remote-card.ts';
import { registerArguments, sendInput, sendSchema } from './remote-checks.ts';
import { Link, type LinkOptions } from './remote-link.ts';
import { plain } from './remote-progress.ts';
import { type Remote, RemoteTask } from './remote-task.ts';
import { partsOf } from './replies.ts';
import type { MessageJson } from './task-state.ts';

export interface RegisterA2aOptions<Custom = Record<string, Value>> extends LinkOptions {
  /** Default: `a2a-` and a hash of the URL. */
  readonly id?: string | undefined;
  /** Such as `capabilities` and `timeoutMs`. Only the description and the version come from the card by default. */
  readonly metadata?: Omit<AgentMetadata<Custom>, 'methods' | 'input' | 'inputSchema'> | undefined;
  /** How long to keep asking for a task when the agent does not answer. Default: 30 s. */
  readonly reconnectMs?: number | undefined;
  /** Told if an abandoned task could not be cancelled. Default: a warning of the process. */
  readonly onCancelFailed?: ((error: QuorateError) => void) | undefined;
  /** Aborts the request for the card. It may take 10 s. */
  readonly signal?: AbortSignal | undefined;
}

/** What the method `send` takes. It needs `text` or `data`. */
export interface A2aMessage {
  readonly text?: string | undefined;
  /** Data, bytes, or `reply.parts(…)`. */
  readonly data?: unknown;
  /** Answers a task that has asked. */
  readonly taskId?: string | undefined;
  /** Continues a conversation. */
  readonly contextId?: string | undefined;
  /** The id of a skill. It is sent as `metadata.skill`. */
  readonly skill?: string | undefined;
}

/** What the method `send` returns. A stream has an item for each chunk, and then one with the final state. */
export interface A2aAnswer {
  readonly state: 'working' | 'completed' | 'input-required' | 'auth-required';
  /** The result, or a chunk of it. */
  readonly result?: unknown;
  /** What the agent asks. */
  readonly question?: unknown;
  readonly taskId?: string;
  readonly contextId?: string;
}

/**
 * Registers the A2A agent at `url` on this node. `url` is the address of its card, or what comes before
 * `/.well-known/agent-card.json`. Credentials stay in this process, but every member of the mesh can call the agent.
 *
 * Rejects with `NOT_DELIVERED`, `TIMED_OUT` or `NOT_FOUND` if it gets no card, `NOT_PERMITTED` if the credentials are
 * refused or the card points to another origin, `INVALID_ARGUMENT`, and the errors of `registry.register`.
 *
 * @example
 * const { id } = await registerA2a(mesh, 'https://agents.example/translator', { token });
 * console.log(await mesh.call(id, 'Good morning'));
 */
export async function registerA2a<Custom>(
  mesh: Pick<Mesh<Custom>, 'registry'>,
  url: string | URL,
  options: RegisterA2aOptions<Custom> = {},
): Promise<Registration<Custom>> {
  checkCall('registerA2a', registerArguments, options as RegisterA2aOptions, { url });
  const address = new URL(url);
  const link = new Link(address, options);
  const card = await fetchCard(link, address, options.signal);
  const remote: Remote = {
    link,
    client: await clientFor(link, card),
    canStream: card.capabilities?.streaming === true,
    reconnectMs: options.reconnectMs ?? 30_000,
    onCancelFailed: options.onCancelFailed ?? ((error) => process.emitWarning(error)),
  };
  const skillIds = new Set(card.skills.map((skill) => skill.id));
  const handler = (input: unknown, { method, signal, takesStream }: CallContext): unknown => {
    const isSend = method === 'send';
    const message = isSend ? (input as A2aMessage) : { data: input, skill: skillIds.has(method) ? method : undefined };
    const task = new RemoteTask(remote, jsonOf(message), signal);
    if (takesStream) return isSend ? answers(task) : chunks(task);
    return finish(task).then(() => (isSend ? answerOf(task, task.progress.result) : resultOf(task)));
  };
  const { skills, ...described } = describe(card, address);
  const description = `Sends a message to this agent.${skills && ` Its skills:${skills}`}`;
  return mesh.registry.register(options.id ?? idOf(address), handler, {
    ...described,
    ...options.metadata,
    methods: { send: { description, input: sendInput, inputSchema: sendSchema } },
  });
}

function jsonOf({ text, data, skill, taskId, contextId }: A2aMessage): MessageJson {
  try {
    const contents = [text, data].filter((content) => content !== undefined && content !== null);
    const parts = (contents.length > 0 ? contents : ['']).flatMap((content) => partsOf(content));
    const rest = { ...(taskId && { taskId }), ...(contextId && { contextId }), ...(skill && { metadata: { skill } }) };
    return { messageId: randomUUID(), role: 'ROLE_USER', parts, ...rest };
  } catch (error) {
    throw new QuorateError('REJECTED', `A2A cannot carry this message: ${messageOf(error)}`, { reason: 'declined' });
  }
}

async function finish(task: RemoteTask): Promise<void> {
  for await (const _ of task.follow(false));
}

async function* chunks(task: RemoteTask): AsyncGenerator<unknown> {
  yield* task.follow(true);
  refuseQuestion(task);
}

async function* answers(task: RemoteTask): AsyncGenerator<A2aAnswer> {
  for await (const result of task.follow(true)) yield { state: 'working', result, ...idsOf(task) };
  yield answerOf(task, undefined);
}

function resultOf(task: RemoteTask): unknown {
  refuseQuestion(task);
  return task.progress.result;
}

/** A question must not pass for a result. */
function refuseQuestion(task: RemoteTask): void {
  if (!task.progress.isAsking) return;
  const { state, question } = answerOf(task, undefined);
  const what = `needs an answer, which you can give with the method 'send' and this error's taskId${task.words}`;
  throw task.error('REJECTED', what, { reason: 'declined', state, question });
}

function answerOf(task: RemoteTask, result: unknown): A2aAnswer {
  const { isAsking, hasArtifacts, state, said } = task.progress;
  const made = { ...(result !== undefined && (hasArtifacts || !isAsking) && { result }), ...idsOf(task) };
  if (!isAsking) return { state: 'completed', ...made };
  const asking = state === TaskState.TASK_STATE_AUTH_REQUIRED ? 'auth-required' : 'input-required';
  return { state: asking, question: plain(said), ...made };
}

const idsOf = ({ progress: { taskId, contextId } }: RemoteTask): Pick<A2aAnswer, 'taskId' | 'contextId'> => ({
  ...(taskId && { taskId }),
  ...(contextId && { contextId }),
});
