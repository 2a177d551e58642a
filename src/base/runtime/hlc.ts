/**
 * Hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", OPODIS 2014), packed into one number.
 *
 * Intuition: a timestamp is wall-clock milliseconds with a counter in the low bits. Readings never decrease or repeat.
 * After a node observes a remote timestamp, all its later readings are greater. So "happened before" implies "has the
 * smaller timestamp", and timestamps still resemble wall time.
 *
 * Invariants:
 * - Readings strictly increase, unless the wall clock was set back by more than the skew that other nodes tolerate.
 * - A reading exceeds the maximum of the wall clock and the observed timestamps by at most the number of readings.
 * - A timestamp that is too far ahead is rejected. Adopting it would spread one faulty clock to the whole mesh.
 */

/** Timestamps per millisecond. With 11 bits, timestamps remain safe integers until the year 2109. */
const perMillisecond = 2048;

/** How far a remote timestamp may be ahead of the local wall clock. An estimate: NTP keeps clocks within 1 s. */
export const defaultMaxAheadMs = 60_000;

export class HybridClock {
  readonly #wallNow: () => number;
  readonly #maxAheadMs: number;
  #last = 0;

  /** `wallNow` gives milliseconds since 1970 and may jump either way. */
  constructor(wallNow: () => number, maxAheadMs: number = defaultMaxAheadMs) {
    this.#wallNow = wallNow;
    this.#maxAheadMs = maxAheadMs;
  }

  /** Returns a timestamp greater than all that were read or observed before. Timestamps compare as numbers. */
  now(): number {
    // The wall clock ran ahead and was corrected. Other nodes would reject timestamps that continue from the old value.
    if (!this.#isNear(this.#last + 1)) this.#last = 0;
    // A counter that overflows carries into the milliseconds, which keeps the order.
    this.#last = Math.max(Math.floor(this.#wallNow()) * perMillisecond, this.#last + 1);
    return this.#last;
  }

  /** Advances the clock to a remote timestamp. Returns false, without effect, if it is invalid or too far ahead. */
  observe(remote: number): boolean {
    if (!Number.isSafeInteger(remote) || remote < 0) return false;
    if (!this.#isNear(remote)) return false;
    if (remote > this.#last) this.#last = remote;
    return true;
  }

  #isNear(stamp: number): boolean {
    return stamp <= (this.#wallNow() + this.#maxAheadMs) * perMillisecond;
  }
}

/** Returns the first timestamp of the given millisecond since 1970. */
export const msToStamp = (ms: number): number => Math.floor(ms) * perMillisecond;

/** Returns the wall-clock part of a timestamp, in milliseconds since 1970. */
export function stampToMs(stamp: number): number {
  return Math.floor(stamp / perMillisecond);
}
