/** How the log should write to its disk, judged by how long its writes have taken. Pure. */

const quickMs = 1;
/** A slow disk is noticed after it has held the loop for this long, or after one write if that takes longer. */
const maxCreditMs = 16;
/** A larger batch is worth the trip, and the loop has other work meanwhile. */
export const maxBlockingBytes = 16 << 10;

/**
 * Decides whether a write of the log may block the event loop.
 *
 * On a quick disk, the trip to the thread pool and back costs more than the write. On a slow one, a blocking write
 * would hold up the application. So each write earns credit if it was quick, and spends it if it was slow, and writes
 * block only while there is credit. In the long run, they hold the loop for at most `quickMs` each.
 */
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

/** When a write began and ended, in milliseconds. */
export interface Span {
  readonly began: number;
  readonly ended: number;
}

/** The time of a lone write is the median of this many. */
const keptWrites = 5;
/** The log counts as busy for this many writes after a record has had to meet one in flight. */
const busyWrites = 16;
/** Overlapping ends when so many second writes in a row have gained nothing, and is tried again after a rest. */
const maxMisses = 16;
/** A write that ends within this share of the usual time after the previous one has not waited for it. */
const gainedBelow = 0.6;
const restWrites = 1_024;

/**
 * Decides whether a second write may begin while one is in flight.
 *
 * That saves a record the wait for the earlier write, but only on a disk that works on both at once. On others it just
 * splits batches. A busy event loop makes writes seem late, so only the lack of any gain counts against the disk.
 */
export class Overlap {
  readonly #loneMs: number[] = [];
  #usualMs = 0;
  #busyFor = 0;
  #restFor = 0;
  #misses = 0;

  get isWorthwhile(): boolean {
    return this.#usualMs >= quickMs && this.#busyFor > 0 && this.#restFor === 0;
  }

  /** Records that a record has come while a write was in flight. */
  noteBusy(): void {
    this.#busyFor = busyWrites;
  }

  /** Records a write of at most `maxBlockingBytes`, and when the write before it ended. */
  note({ began, ended }: Span, previousEnded: number): void {
    this.#busyFor = Math.max(0, this.#busyFor - 1);
    this.#restFor = Math.max(0, this.#restFor - 1);
    if (previousEnded <= began) this.#noteLone(ended - began);
    else if (this.isWorthwhile) this.#noteSecond(previousEnded - began, Math.max(0, ended - previousEnded));
  }

  #noteLone(tookMs: number): void {
    if (this.#loneMs.push(tookMs) > keptWrites) this.#loneMs.shift();
    this.#usualMs = this.#loneMs.toSorted((a, b) => a - b)[(this.#loneMs.length - 1) >> 1] as number;
  }

  /** It began `earlyMs` before the previous write ended, and ended `lateMs` after that. */
  #noteSecond(earlyMs: number, lateMs: number): void {
    if (lateMs < gainedBelow * this.#usualMs) this.#misses = 0;
    // One that began only just before the end of the previous had little to gain.
    else if (earlyMs >= (1 - gainedBelow) * this.#usualMs) this.#misses++;
    if (this.#misses < maxMisses) return;
    this.#misses = 0;
    this.#restFor = restWrites;
  }
}
