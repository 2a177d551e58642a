/**
 * A sub-agent in the background. A *relay* waits for it, and brings its result to the chat as a message. The relay is a
 * child of the turn, which goes on after that has ended. So it has the turn's subject, and is deleted with the chat.
 */
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { type Addressed, type Messaging, messaging } from '../../../base/forwarding.ts';
import type { MeshFlow, Workflows } from '../../../index.ts';
import { jsonOf } from './chunks.ts';
import { idFrom, serverAction, serverMessage, type Turn } from './opening.ts';
import type { Delegated } from './sub-agents.ts';

const stopEvent = 'stop';

/** What the model reads as the tool's output. */
export const startedText = 'It runs in the background. Its result will come as a message, so do not wait for it.';

export interface RelayInput {
  readonly chat: Pick<Addressed, 'kind' | 'key'>;
  readonly call: Addressed;
  readonly toolCallId: string;
  readonly toolName: string;
}

export async function relay(flow: MeshFlow, { chat, call, toolCallId, toolName }: RelayInput): Promise<void> {
  const send: Messaging = Reflect.get(flow, messaging);
  const called = async (): Promise<string> => {
    const output = await send('flow.call', call);
    return `has finished:\n\n${typeof output === 'string' ? output : jsonOf(output ?? null)}`;
  };
  const stopped = async (): Promise<undefined> => void (await flow.event(stopEvent));
  // The page shows the message, so it does not quote the error. The sub-agent's run has that.
  const outcome = await flow.race([called, stopped]).catch((error: unknown) => {
    if (!isQuorateError(error)) throw error;
    return error.code === 'TIMED_OUT' ? 'took too long, and was cancelled.' : 'has failed.';
  });
  const id = idFrom(flow.id);
  const text = `The call ${toolCallId} of ${toolName}, which ran in the background, ${outcome ?? 'was stopped.'}`;
  const message = serverMessage(id, text, { toolCallId });
  const turn: Turn =
    outcome === undefined ? { id, kind: 'add', message } : { id, kind: 'ask', question: message, isResult: true };
  await send('flow.send', { ...chat, method: serverAction, message: turn });
}

export async function stopRelays(workflows: Workflows, relays: readonly Delegated[]): Promise<void> {
  const stop = ({ run }: Delegated) => workflows.get(run).signal(stopEvent);
  await Promise.all(relays.map((one) => stop(one).catch(ignoring('NOT_FOUND', 'NOT_PERMITTED'))));
}

/** Keeps a relay whose home does not answer. */
export async function openRelays(workflows: Workflows, relays: readonly Delegated[]): Promise<Delegated[]> {
  const hasEnded = async ({ run }: Delegated): Promise<boolean> => {
    const [read] = await Promise.allSettled([workflows.get(run).status({ largeValues: false })]);
    return read.status === 'fulfilled' ? read.value.endedAt !== undefined : isQuorateError(read.reason, 'NOT_FOUND');
  };
  const ended = await Promise.all(relays.map(hasEnded));
  return relays.filter((_, at) => !ended[at]);
}
