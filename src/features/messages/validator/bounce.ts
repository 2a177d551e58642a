/** Takes back a message that the channels have given up, so that nobody waits for it in vain. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isRefusalReason } from '../../../base/reporting/link-refusals.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import type { Message, MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import type { Bounce } from '../channels/commands.ts';
import { waive } from './dependents.ts';
import { bounceOfTopic } from './subscribing.ts';

/** Returns false if the message is lost and nobody can be told. The channels then report it to health. */
export function bounce(change: Change, node: NodeId, message: Message, { reason, from, to = from }: Bounce): boolean {
  if ('topic' in message) return bounceOfTopic(change, node, message, { reason, from, to });
  const fail = (home: string, { id, caller, call, far }: Omit<MessageOf<'result'>, 'kind' | 'state'>): true => {
    const result = { kind: 'result', id, caller, call, ...(far && { far }), state: reason } as const;
    change.letters.push({ message: result, route: { from, to: home }, node, name: 'messages' });
    return true;
  };
  if (message.kind === 'call') {
    const { home, run: caller, call, far } = message.sender;
    return call !== undefined && fail(home, { id: message.id, caller, call, far });
  }
  if (message.kind === 'inquiry' && reason === 'forgotten') waive(change, message);
  const isRefusedResult = message.kind === 'result' && isRefusalReason(reason);
  // Nobody misses any other message: the run that it concerns is gone with its home, or has never started there.
  if (reason !== 'discarded' && !isRefusedResult) return true;
  // A result that cannot travel is replaced by a failure, which can.
  return message.kind === 'result' && message.value !== undefined && fail(to, message);
}
