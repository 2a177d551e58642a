/**
 * Ends a turn early for a message that waits behind it. That message is a stored turn like any other, so it is never
 * lost or doubled, passes `beforeTurn`, and runs for its own subject. Its prompt has all that the ended turn had done.
 */
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import type { Conversation } from './conversation.ts';
import { openingOf } from './opening.ts';
import { stopError } from './stopping.ts';

/** A turn goes on without the answer after this long. Milliseconds. */
const askMs = 2_000;

/** Stops the running turn if a message waits that ends it now: between two steps, or in the middle of one. */
export async function giveWay(chat: Conversation, stop: AbortController, isBetweenSteps: boolean): Promise<void> {
  if (stop.signal.aborted) return;
  const listing = chat.openTurns.list(({ delay }) => delay?.kind === 'queued', { timeoutMs: askMs });
  for (const { turn } of (await listing.catch(ignoring(isQuorateError))) ?? []) {
    if (turn === undefined || turn.kind === 'add' || turn.kind === 'reply' || turn.isDelegated) continue;
    // The result of a sub-agent is not worth the work of a running tool.
    if ('isResult' in turn && !isBetweenSteps) continue;
    // A request that was sent twice, or by a page that is behind, will be refused.
    if (typeof (await openingOf(chat.history, turn)) !== 'string') return stop.abort(stopError());
  }
}
