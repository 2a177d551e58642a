/** Counts the successes and failures of the last `windowMs` in ten buckets, so expiry is accurate to a tenth. Pure. */
const buckets = 10;

interface Bucket {
  /** The index of the bucket, counted from time 0. */
  readonly number: number;
  failures: number;
  successes: number;
}

export class CallWindow {
  readonly #bucketMs: number;
  /** The non-empty buckets, oldest first. */
  #counts: Bucket[] = [];

  constructor(windowMs: number) {
    this.#bucketMs = windowMs / buckets;
  }

  add(failed: boolean, now: number): void {
    const number = this.#expire(now);
    let last = this.#counts.at(-1);
    if (last?.number !== number) {
      last = { number, failures: 0, successes: 0 };
      this.#counts.push(last);
    }
    if (failed) last.failures += 1;
    else last.successes += 1;
  }

  failures(now: number): number {
    this.#expire(now);
    return this.#counts.reduce((sum, { failures }) => sum + failures, 0);
  }

  successes(now: number): number {
    this.#expire(now);
    return this.#counts.reduce((sum, { successes }) => sum + successes, 0);
  }

  clear(): void {
    this.#counts = [];
  }

  /** Returns the next time at which counts may expire, or undefined if there are none. */
  nextChangeAt(now: number): number | undefined {
    const number = this.#expire(now);
    return this.#counts.length === 0 ? undefined : (number + 1) * this.#bucketMs;
  }

  /** Drops expired buckets, and returns the index of the current bucket. */
  #expire(now: number): number {
    const number = Math.floor(now / this.#bucketMs);
    while ((this.#counts[0]?.number ?? number) <= number - buckets) this.#counts.shift();
    return number;
  }
}
