/**
 * Bounds the cost of waiting for the results of durable calls. Each wait subscribes to its run and polls it, so
 * tens of thousands would leave no time to run them. In such a crowd, a wait begins when the one before it in its lane
 * has ended. The calls of a lane end in order, so only a cancellation, or the repeat of a queued call, is then answered
 * later.
 */
import { whenSettled } from '../../base/catching.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';

/** A quarter of the topics of which validators notify one node. */
export const crowd = 1_024;

async function turnAfter(before: Promise<unknown>, isQueued: (() => Promise<boolean>) | undefined): Promise<void> {
  if (isQueued === undefined || (await isQueued())) await whenSettled(before);
}

export class ResultWaits {
  readonly #last = new Map<string, Promise<unknown>>();
  #count = 0;

  /** In a crowd, `isQueued` is asked once. Unless the run is queued behind others, the wait begins at once. */
  async inTurn(
    lane: string,
    signal: AbortSignal,
    wait: () => Promise<unknown>,
    isQueued?: () => Promise<boolean>,
  ): Promise<unknown> {
    const before = this.#count < crowd ? undefined : this.#last.get(lane);
    const result = before === undefined ? wait() : untilAborted(turnAfter(before, isQueued), signal).then(wait);
    this.#last.set(lane, result);
    this.#count += 1;
    try {
      return await result;
    } finally {
      this.#count -= 1;
      if (this.#last.get(lane) === result) this.#last.delete(lane);
    }
  }
}
