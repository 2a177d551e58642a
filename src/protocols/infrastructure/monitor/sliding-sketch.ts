/**
 * A sliding window of measurements: a ring with one sketch for each tenth of the window. The oldest sketch expires as a
 * whole, so the ring covers 90 to 100 % of the window and nothing older.
 */
import { DDSketch } from './ddsketch.ts';

const parts = 10;

export class SlidingSketch {
  readonly #partMs: number;
  readonly #startedAt: number;
  /** Oldest first. */
  readonly #ring: { readonly slot: number; readonly sketch: DDSketch }[] = [];

  constructor(windowMs: number, now: number) {
    this.#partMs = windowMs / parts;
    this.#startedAt = now;
  }

  add(value: number, now: number): void {
    const slot = this.#slotAt(now);
    let last = this.#ring.at(-1);
    if (last === undefined || last.slot < slot) {
      this.expire(now);
      last = { slot, sketch: new DDSketch() };
      this.#ring.push(last);
    }
    last.sketch.add(value);
  }

  /** Drops expired sketches. Returns true if there were any. */
  expire(now: number): boolean {
    const oldest = this.#slotAt(now) - parts + 1;
    const { length } = this.#ring;
    while (this.#ring[0] !== undefined && this.#ring[0].slot < oldest) this.#ring.shift();
    return this.#ring.length < length;
  }

  get isEmpty(): boolean {
    return this.#ring.length === 0;
  }

  /** Returns when the oldest measurements expire, or undefined if there are none. */
  nextExpiry(): number | undefined {
    const oldest = this.#ring[0];
    return oldest === undefined ? undefined : this.#startedAt + (oldest.slot + parts) * this.#partMs;
  }

  /** Returns the time span that the ring covers, for computing rates. */
  coveredMs(now: number): number {
    const start = this.#startedAt + Math.max(0, this.#slotAt(now) - parts + 1) * this.#partMs;
    return Math.max(0, now - start);
  }

  /** Returns a new sketch of all measurements in the window. */
  merged(): DDSketch {
    const all = new DDSketch();
    for (const { sketch } of this.#ring) all.merge(sketch);
    return all;
  }

  #slotAt(now: number): number {
    return Math.floor((now - this.#startedAt) / this.#partMs);
  }
}
