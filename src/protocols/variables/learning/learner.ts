/** Learns the value of one variable: reads its trials through its definition. */

import type { Rng } from '../../../base/runtime/clock.ts';
import type { Kind } from '../kinds/kind.ts';
import type { Learnt } from '../variables.ts';
import { type Estimate, estimate } from './estimate.ts';
import { type SearchSpace, searchSpaceOf } from './search-space.ts';
import type { TrialLog } from './trial-log.ts';
import type { TrialLogs } from './trial-logs.ts';
import type { Trial } from './trials.ts';

/** Where the calling code runs. In a run it is `replayed` outside of a step, and each call in a step has its own key. */
export type Caller = 'replayed' | { readonly by: string; nextKey(): string } | undefined;

export interface LearningTools {
  readonly logs: Pick<TrialLogs, 'of'>;
  readonly rng: Rng;
  readonly caller: () => Caller;
}

export class Learner<T> {
  readonly log: TrialLog;
  readonly stop: () => void;
  readonly #space: SearchSpace<T>;
  readonly #rng: Rng;
  #estimated: readonly Trial[] = [];
  #estimate: Estimate | undefined;

  /** `onChange` is called when `learnt` may have changed. */
  constructor(name: string, kind: Kind<T>, { logs, rng }: LearningTools, onChange: () => void) {
    this.log = logs.of(name);
    this.#space = searchSpaceOf(kind);
    this.#rng = rng;
    this.stop = this.log.onChange(onChange);
  }

  /** Undefined without trials. */
  get learnt(): (Learnt & { readonly value: T }) | undefined {
    const current = this.#current();
    if (current === undefined) return undefined;
    const { best, score, trials, agents } = current;
    return { value: this.#space.candidates[best] as T, score, trials, agents };
  }

  /** Returns the next value to try, or undefined without trials. */
  suggest(): T | undefined {
    const index = this.#current()?.draw(() => this.#rng.float());
    return index === undefined ? undefined : this.#space.candidates[index];
  }

  report(by: string, key: string | undefined, value: T, score: number): void {
    this.log.report(by, key, this.#space.encode(value), score);
  }

  #current(): Estimate | undefined {
    const { trials } = this.log;
    const before = this.#estimated;
    if (trials.length !== before.length || trials.some((trial, index) => trial !== before[index])) {
      this.#estimated = trials;
      this.#estimate = estimate(this.#space as SearchSpace<unknown>, trials);
    }
    return this.#estimate;
  }
}
