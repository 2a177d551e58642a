/** The public types of the verdict on a variable's choices. */

import type { InContext } from './learning-types.ts';

/** Which choices a verdict compares, and what counts as equal. */
export interface VerdictRequest extends InContext {
  /** Two choices or more, such as a challenger and the incumbent. Default: all that are not disabled. */
  readonly among?: readonly (string | boolean)[] | undefined;
  /** The largest difference that does not matter, in the units of the scores. Default: 5 % of the leader's mean. */
  readonly margin?: number | undefined;
}

/** How another choice compares with the leading one, in the units of the scores. */
export interface VerdictRival<T> {
  readonly value: T;
  /** True if it is shown to be worse than the leading choice. */
  readonly isBeaten: boolean;
  /** By how much the leading choice is better, also if the goal is `lowest`. Undefined until both have ratings. */
  readonly lead: number | undefined;
  /** The bounds of `lead`. With 95 % confidence, all of a verdict's intervals hold, however often it is asked for. */
  readonly interval: readonly [low: number, high: number] | undefined;
}

/** What the trials prove about some choices. */
export interface VariableVerdict<T> {
  /**
   * - `better`: `value` beats all of `rivals`, though perhaps by less than `margin`.
   * - `equal`: each rival that is not beaten differs from `value` by at most `margin`.
   * - `unknown`: it takes more trials. Some rivals may be beaten already.
   */
  readonly is: 'better' | 'equal' | 'unknown';
  /** The leading choice. While the verdict is `unknown`, its lead may be luck. */
  readonly value: T;
  readonly rivals: readonly VerdictRival<T>[];
  /** Set if some choices break a limit on a measure. They are not compared, and a choice without rivals is `unknown`. */
  readonly excluded?: readonly T[] | undefined;
  readonly margin: number;
  /** The verdict in words, with advice if a choice gets too few trials. */
  readonly summary: string;
}
