/**
 * LangGraph takes a checkpoint's id from the clock, and the greatest id is the newest. A host whose clock is behind
 * would write checkpoints that nobody reads again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../base/errors.ts';

const maxWaitMs = 5000;
const timeBased = /^[\da-f]{8}-[\da-f]{4}-6[\da-f]{3}-/;

/** Waits until this host's clock has passed the time of a checkpoint, if that is soon. */
export async function waitForClock(time: string): Promise<void> {
  const aheadMs = Date.parse(time) - Date.now();
  if (aheadMs >= 0 && aheadMs <= maxWaitMs) await sleep(aheadMs + 2);
}

export function checkOrder(parent: string | undefined, id: string): void {
  if (parent === undefined || id >= parent || !timeBased.test(id) || !timeBased.test(parent)) return;
  throw new QuorateError(
    'CONFLICT',
    `The checkpoint ${id} was not stored: it is dated before its parent ${parent}, so the thread would lose it. Set the clocks of your hosts right, and invoke the graph again.`,
  );
}
