/** Exponential backoff: the formula, and a sequence of its delays with jitter. */
import type { Rng } from './clock.ts';

/** Returns the delay that follows `retries` earlier ones. It starts at `firstMs`, and grows by `factor` up to `maxMs`. */
export const backoffDelay = (retries: number, firstMs: number, maxMs = Infinity, factor = 2): number =>
  Math.min(maxMs, firstMs * factor ** retries);

/** Adds jitter to growing delays, so that many nodes do not retry at the same moment. */
export class Backoff {
  readonly #rng: Rng;
  readonly #firstMs: number;
  readonly #maxMs: number;
  readonly #factor: number;
  #nextMs: number;

  constructor(rng: Rng, firstMs: number, maxMs: number, factor = 2) {
    this.#rng = rng;
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
    this.#factor = factor;
    this.#nextMs = firstMs;
  }

  /**
   * Returns the next delay, with ± 25 % jitter. The base delay is at least `atLeastMs`, grows by the factor on each
   * call, and is capped at the maximum.
   */
  next(atLeastMs = 0): number {
    const base = Math.max(this.#nextMs, atLeastMs);
    this.#nextMs = backoffDelay(1, base, this.#maxMs, this.#factor);
    return Math.min(this.#maxMs, base) * (0.75 + 0.5 * this.#rng.float());
  }

  /** Restarts from the initial delay. */
  reset(): void {
    this.#nextMs = this.#firstMs;
  }
}
