/**
 * Decides whether a write of the log may block the event loop.
 *
 * On a quick disk, the trip to the thread pool and back costs more than the write. On a slow one, a blocking write
 * would hold up the application. So each write earns credit if it was quick, and spends it if it was slow, and writes
 * block only while there is credit. In the long run, they hold the loop for at most `quickMs` each.
 */

const quickMs = 1;
/** A slow disk is noticed after it has held the loop for this long, or after one write if that takes longer. */
const maxCreditMs = 16;
/** A larger batch is worth the trip, and the loop has other work meanwhile. */
export const maxBlockingBytes = 16 << 10;

export class DiskPace {
  #creditMs = -maxCreditMs;

  get mayBlock(): boolean {
    return this.#creditMs > 0;
  }

  /** Records a write of at most `maxBlockingBytes`. */
  note(tookMs: number, hasBlocked: boolean): void {
    // The time of a write in the pool includes the wait for a busy loop, so it adds no debt beyond the initial one.
    const least = hasBlocked ? Number.NEGATIVE_INFINITY : Math.min(this.#creditMs, -maxCreditMs);
    this.#creditMs = Math.min(Math.max(this.#creditMs + quickMs - tookMs, least), maxCreditMs);
  }
}
