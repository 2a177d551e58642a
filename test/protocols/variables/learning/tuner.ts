/** The pure part of learning in a loop: suggest, score with noise, merge, estimate. */
import { type Rng, seededRng } from '../../../../src/base/runtime/clock.ts';
import type { Kind } from '../../../../src/protocols/variables/kinds/kind.ts';
import { type Estimate, estimate } from '../../../../src/protocols/variables/learning/estimate.ts';
import { type SearchSpace, searchSpaceOf } from '../../../../src/protocols/variables/learning/search-space.ts';
import { mergeTrials, type Trial } from '../../../../src/protocols/variables/learning/trials.ts';

export interface Rounds<T> {
  readonly trials: number;
  readonly score: (value: T, rng: Rng) => number;
  /** Default 5. */
  readonly agents?: number;
  /** How many trials begin before the first of them is reported. Default 1. */
  readonly atOnce?: number;
  readonly beforeEach?: () => void;
}

export class Tuner<T> {
  readonly #space: SearchSpace<T>;
  readonly #start: T;
  readonly #rng: Rng;
  #trials: readonly Trial[] = [];
  #estimate: Estimate | undefined;
  #at = 0;

  constructor(kind: Kind<T>, start: T, seed: number) {
    this.#space = searchSpaceOf(kind);
    this.#start = start;
    this.#rng = seededRng(seed);
  }

  get value(): T {
    return this.#candidate(this.#estimate?.best);
  }

  report(by: number, value: T, score: number): void {
    this.#at += 1;
    const trial = { at: this.#at, by, id: this.#at, value: this.#space.encode(value), score };
    this.#trials = [trial, ...this.#trials];
  }

  /** Returns the values that were tried. */
  run({ trials, score, agents = 5, atOnce = 1, beforeEach }: Rounds<T>): T[] {
    const tried: T[] = [];
    while (tried.length < trials) {
      beforeEach?.();
      const value = this.#candidate(this.#estimate?.draw(() => this.#rng.float()));
      this.report(this.#rng.below(agents), value, Math.min(1, Math.max(0, score(value, this.#rng))));
      if (tried.push(value) % atOnce !== 0) continue;
      this.#trials = mergeTrials(this.#trials);
      this.#estimate = estimate(this.#space, this.#trials);
    }
    return tried;
  }

  #candidate(index: number | undefined): T {
    return index === undefined ? this.#start : (this.#space.candidates[index] as T);
  }
}

/** A peak of 0.9 over a floor of 0.2, with noise of ±0.2. */
export const peakAt =
  (best: number, width = 0.5) =>
  (value: number, rng: Rng): number =>
    0.2 + 0.7 * Math.exp(-(((value - best) / width) ** 2)) + (rng.float() - 0.5) * 0.4;
