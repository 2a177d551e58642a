/** An action of a durable agent as a tool of the AI SDK. */
import type { Tool } from 'ai';
import * as v from 'valibot';
import { checked, checkOptions } from '../../base/checks/arguments.ts';
import { shortened } from '../../base/shortened.ts';
import { maxAgentIdBytes } from '../../base/value.ts';
import { type AgentDefinition, type DurableMethod, QuorateError } from '../../index.ts';
import { jsonOf } from './chat/chunks.ts';
import { configMark } from './chat/config.ts';
import { textArgument } from './chat/conversation.ts';
import type { SubAgentEnding } from './chat/following.ts';
import { idFrom, serverAction, serverTurn } from './chat/opening.ts';
import type { ChatApi } from './chat/types.ts';
import { Delegation, delegating, stepOf } from './tool-steps.ts';

type InputOf<Action> = Action extends (message: infer Input) => unknown ? Input : never;
type OutputOf<Action> = Action extends (message: never) => Promise<infer Output> ? Output : never;
type ActionIn<Api> = { [Name in keyof Api]: Api[Name] extends DurableMethod<never, unknown> ? Name : never }[keyof Api];

/** The settings of a tool without its `execute`, and the agent that does its work. */
export type SubAgentOptions<Input, Output> = Omit<Tool<Input, Output>, 'execute'> & {
  /**
   * An agent runs one action at a time, so calls run in parallel only if a function gives them different keys. If a key
   * is too long for an agent's id, a hash replaces its end.
   */
  readonly key: string | ((input: Input, call: { readonly toolCallId: string }) => string);
  /** Shows the chat's user how many calls the action has ended, and the name of its running step. */
  readonly showProgress?: boolean | undefined;
  /**
   * The approvals that the chat's user sees and may decide: by the kind of agent or the workflow that asks, the names
   * that it gives to `flow.approve`. They may be asked at any depth. Of all others, she sees only that one is open.
   *
   * @example
   * askUser: { cleaner: ['delete'] }
   */
  readonly askUser?: Readonly<Record<string, readonly string[]>> | undefined;
  /**
   * The tool returns at once, and the result joins the chat later, as a message from the server with `toolCallId` in its
   * metadata. That starts a turn, unless an approval is open. Stop and the deletion of the chat cancel the action. Only
   * for the tools of a chat, and not with `toModelOutput`.
   */
  readonly background?: boolean | undefined;
};

const flag = v.optional(v.boolean('must be true or false'));
const notNames = "must list the names of approvals by the kind that asks, as in { cleaner: ['delete'] }";
const ownOptions = v.strictObject({
  showProgress: flag,
  askUser: v.optional(
    v.pipe(
      v.custom((given) => !Array.isArray(given), notNames),
      v.record(v.string(), v.array(v.string(), notNames), notNames),
    ),
  ),
  background: flag,
});

/**
 * Returns a tool that calls an action with `flow.call`, for a chat or a `durable` loop. The tool's input is the action's
 * message, and the model reads its result or its error. The action runs once, with the caller's subject. Stop, an abort
 * and the end of the calling run cancel it.
 *
 * @remarks
 * The wait takes no slot of a step, and does not delay a deploy. Of the options for a tool's steps, only `timeoutMs` is
 * allowed. The agent stays after the call, until it is deleted. A cycle of calls through it fails with `CONFLICT`.
 *
 * @example
 * const research = subAgent(researcher, 'study', { key, inputSchema: z.object({ topic: z.string() }) });
 */
export function subAgent<Api, Action extends ActionIn<Api> & string>(
  definition: AgentDefinition<Api>,
  action: Action,
  options: NoInfer<SubAgentOptions<InputOf<Api[Action]>, OutputOf<Api[Action]>>>,
): Tool<InputOf<Api[Action]>, OutputOf<Api[Action]>>;
/**
 * Asks another chat, whose result has its answer as `text`. The question is the input, the one text in it, or its JSON. A
 * tool of that chat which needs approval waits in `flow.approve`, under its own name.
 */
export function subAgent<Input, Output = SubAgentEnding>(
  chat: AgentDefinition<ChatApi>,
  action: 'send',
  options: SubAgentOptions<Input, Output>,
): Tool<Input, Output>;
/** Takes the name of a kind, such as one in Python. An input that the action's own schema refuses is then stuck. */
export function subAgent<Input, Output = unknown>(
  kind: string,
  action: string,
  options: SubAgentOptions<Input, Output>,
): Tool<Input, Output>;
export function subAgent(
  of: AgentDefinition | string,
  method: string,
  { key, showProgress, askUser, background, ...settings }: SubAgentOptions<unknown, unknown>,
): Tool {
  const kind = typeof of === 'string' ? of : of.name;
  checkOptions('sub-agent', ownOptions, { showProgress, askUser, background }, () =>
    background && settings.toModelOutput ? { toModelOutput: 'cannot be combined with background' } : {},
  );
  const isChat = typeof of !== 'string' && configMark in of && method === 'send';
  function execute(message: unknown, call: { readonly toolCallId: string }): Delegation {
    const step = stepOf(call);
    if (step === undefined) {
      const text = `The sub-agent '${kind}' has no run to be called from. Use it in a chat, or in durable(flow, settings) without setting its tool to false.`;
      throw new QuorateError('NOT_PERMITTED', text, { kind, method });
    }
    const chosen = typeof key === 'function' ? key(message, call) : key;
    return new Delegation({
      of,
      key: typeof chosen === 'string' ? fitted(kind, chosen) : chosen,
      ...(isChat ? turnFor(message, step.key) : { method, message }),
      sight: { showProgress, askUser },
      background: background === true,
    });
  }
  delegating.add(execute);
  return { ...settings, execute } as Tool;
}

function turnFor(input: unknown, stepKey: string): { readonly method: string; readonly message: unknown } {
  const [only, ...others] = typeof input === 'object' && input !== null ? Object.values(input) : [input];
  const text = typeof only === 'string' && others.length === 0 ? only : jsonOf(input);
  return {
    method: serverAction,
    message: { ...serverTurn(idFrom(stepKey), checked(textArgument, { text }).text), isDelegated: true },
  };
}

/** A key may hold whatever a model or its provider has written. */
function fitted(kind: string, key: string): string {
  const room = maxAgentIdBytes - Buffer.byteLength(`${kind}/`);
  return key.isWellFormed() && Buffer.byteLength(key) <= room ? key : shortened(key, room);
}
