/** The public types of the measures that a variable keeps beside its scores, and of the limits on them. */

import type { Rating } from './learning-types.ts';

/** A number that is measured in trials, such as their cost. A limit applies to each choice's mean, not to one trial. */
export interface MeasureOptions {
  /** The unit to display, such as `'cents'`. */
  readonly unit?: string | undefined;
  /** Excludes a choice whose mean is clearly above this. */
  readonly max?: number | undefined;
  /** Excludes a choice whose mean is clearly below this. */
  readonly min?: number | undefined;
}

/**
 * A score and numbers for the variable's `measures`, of which any may be missing. A later rating of the same trial
 * replaces only what it names. A client needs `manage` to give measures, and a rating with a `subject` cannot have any.
 */
export interface MeasuredRating<Score extends Rating = Rating> {
  readonly score?: Score | undefined;
  readonly [measure: string]: number | Score | undefined;
}

/** What is known of one measure of one choice, in all contexts together. */
export interface MeasureStanding<T> {
  readonly value: T;
  /** The number of measurements behind `mean`: those since its last change, and at most about 10,000. */
  readonly trials: number;
  readonly mean: number;
  /** The 95% interval of `mean`. It is safe to check at any time. */
  readonly interval: readonly [low: number, high: number];
  /** The limit that the choice clearly breaks, if any. */
  readonly breaks?: 'max' | 'min' | undefined;
}

/** One of a variable's `measures`, with each choice that was measured. */
export interface Measure<T> extends MeasureOptions {
  readonly name: string;
  readonly choices: readonly MeasureStanding<T>[];
  /** If it has a limit: the choices whose ratings lack it. They are excluded as if they broke it, and health warns. */
  readonly unmeasured?: readonly T[] | undefined;
}
