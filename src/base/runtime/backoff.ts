/** Exponential backoff with jitter, so that many nodes do not retry at the same moment. */
import type { Rng } from './clock.ts';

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
    this.#nextMs = Math.min(this.#maxMs, base * this.#factor);
    return Math.min(this.#maxMs, base) * (0.75 + 0.5 * this.#rng.float());
  }

  /** Restarts from the initial delay. */
  reset(): void {
    this.#nextMs = this.#firstMs;
  }
}
