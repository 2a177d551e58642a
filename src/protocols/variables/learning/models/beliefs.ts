/**
 * What is believed of the mean reward of a choice: a normal approximation of its posterior. The prior comes from all
 * choices (empirical Bayes), so it fits rare conversions as well as latencies.
 */

import { medianOf } from '../../../../base/collections/weighted.ts';
import type { Problem } from '../evidence.ts';
import type { Belief } from './chances.ts';
import { join, joinAll, leastVariance, type Moments, withWeight } from './moments.ts';

/** The prior weighs as much as this many trials, as the uniform prior of a rate does. */
const priorWeight = 2;
/** A choice's variance is moderated by this many trials of the typical one (Smyth, 2004). */
const varianceWeight = 10;

/** Returns the function from a choice's rewards to its belief. `samples` are the rewards of the choices that have some. */
export function posteriorOf(goal: Problem['goal'], samples: readonly Moments[]): (rewards: Moments) => Belief {
  const prior = priorOf(goal, samples);
  return (rewards) => {
    const { weight, mean, variance } = join(rewards, prior);
    // A sample that lacks a rare outcome looks steadier than it is, so moderation only ever raises a variance.
    const moderated = (weight * variance + varianceWeight * prior.variance) / (weight + varianceWeight);
    const floor = leastVariance * (1 + mean * mean);
    return { mean, deviation: Math.sqrt(Math.max(variance, moderated, floor) / weight) };
  };
}

function priorOf(goal: Problem['goal'], samples: readonly Moments[]): Moments {
  if (samples.length === 0) return { weight: priorWeight, mean: 0, variance: 1 };
  // The leader has most of the trials, but is only one of the choices.
  const all = joinAll(samples.map((sample) => withWeight(sample, Math.sqrt(sample.weight))));
  if (goal === 'score') return withWeight(all, priorWeight);
  // Costs can differ by orders of magnitude, so the worst choices must not set the scale.
  const median = (of: (sample: Moments) => number): number =>
    medianOf(samples.map((sample) => ({ value: of(sample), weight: Math.sqrt(sample.weight) }))).value;
  const mean = median((sample) => sample.mean);
  return { weight: priorWeight, mean, variance: median((sample) => sample.variance + (sample.mean - mean) ** 2) };
}
