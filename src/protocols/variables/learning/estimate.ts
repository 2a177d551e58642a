/**
 * Estimates the score of every candidate from the trials, by Gaussian process regression, and picks the next value to
 * try by Thompson sampling. For choices, whose scores are independent, that is a multi-armed bandit. It is pure.
 *
 * The level, the spread and the noise of the scores are taken from the trials, so there is nothing to tune.
 */

import { sum } from '../../../base/collections/weighted.ts';
import type { SearchSpace } from './search-space.ts';
import type { Trial } from './trials.ts';

export interface Estimate {
  /** The index of the tried candidate whose score is most surely high. */
  readonly best: number;
  /** The expected score of `best`. */
  readonly score: number;
  readonly trials: number;
  readonly agents: number;
  /** Returns the index of a candidate that may be the best, or that is unknown. `random` is uniform in [0, 1). */
  draw(random: () => number): number;
}

/** A trial loses half its weight with this many later ones. Time alone changes nothing. */
const halfLife = 128;
/** An agent weighs at most twice as much as the median agent, or as much as this many fresh trials if that is more. */
const leastCap = 10;
/** Scores are assumed to vary this much more than those seen so far. With 1, one search in eight stays on a lower peak. */
const optimism = 4;
/** The variance of scores that are all equal. It only has to be positive. */
const leastVariance = 1e-12;

interface Observation {
  readonly index: number;
  readonly by: number;
  readonly score: number;
  readonly weight: number;
}

/** A normal distribution over the scores of all candidates. The covariance is a square matrix, row by row. */
interface Belief {
  readonly mean: Float64Array;
  readonly covariance: Float64Array;
}

/** `trials` are newest first. Returns undefined if none of them has an allowed value. */
export function estimate(space: SearchSpace<unknown>, trials: readonly Trial[]): Estimate | undefined {
  const observations = weighed(space, trials);
  if (observations.length === 0) return undefined;
  const tried = [...Map.groupBy(observations, ({ index }) => index)].map(([index, all]) => ({
    index,
    ...momentsOf(all),
  }));
  const between = momentsOf(tried.map(({ mean }) => ({ score: mean, weight: 1 })));
  const overall = momentsOf(observations);
  const spread = Math.max(between.variance, overall.variance, leastVariance);
  // One imagined trial keeps the noise above zero while no value has been tried twice.
  const repeats = overall.weight * (1 - tried.length / observations.length);
  const noise = (sum(tried.map(({ variance, weight }) => variance * weight)) + spread / 4) / (repeats + 1);

  const prior = optimism * spread;
  const size = space.candidates.length;
  const belief: Belief = { mean: new Float64Array(size).fill(between.mean), covariance: new Float64Array(size * size) };
  for (let cell = 0; cell < size * size; cell++)
    belief.covariance[cell] = prior * space.correlation(Math.floor(cell / size), cell % size);
  for (const { index, mean, weight } of tried) condition(belief, index, mean, noise / weight);

  const lowerBound = (index: number): number => (belief.mean[index] as number) - deviationAt(belief, index);
  const best = tried.map(({ index }) => index).reduce((a, b) => (lowerBound(b) > lowerBound(a) ? b : a));
  // The spread of a few tried values can be far too small, so sampling alone might never try the others.
  const unknown = [...belief.mean.keys()].filter((index) => deviationAt(belief, index) ** 2 > 0.999 * prior);
  return {
    best,
    score: Math.min(1, Math.max(0, belief.mean[best] as number)),
    trials: observations.length,
    agents: new Set(observations.map(({ by }) => by)).size,
    draw: (random) =>
      unknown.length > 0 && random() < 0.5
        ? (unknown[Math.floor(random() * unknown.length)] as number)
        : sampleBest(belief, prior * 1e-6, random),
  };
}

/** Weighs each trial by its age, and scales down those of an agent that reports far more than the others. */
function weighed(space: SearchSpace<unknown>, trials: readonly Trial[]): Observation[] {
  const aged: Observation[] = [];
  const totals = new Map<number, number>();
  for (const { value, by, score } of trials) {
    const index = space.indexOf(value);
    if (index === undefined) continue;
    const weight = 2 ** (-aged.length / halfLife);
    aged.push({ index, by, score, weight });
    totals.set(by, (totals.get(by) ?? 0) + weight);
  }
  const median = [...totals.values()].sort((a, b) => a - b)[(totals.size - 1) >> 1] ?? 0;
  const cap = Math.max(leastCap, 2 * median);
  return aged.map((one) => ({ ...one, weight: one.weight * Math.min(1, cap / (totals.get(one.by) as number)) }));
}

function momentsOf(all: readonly Pick<Observation, 'score' | 'weight'>[]): {
  readonly weight: number;
  readonly mean: number;
  readonly variance: number;
} {
  const weight = sum(all.map((one) => one.weight));
  const mean = sum(all.map((one) => one.weight * one.score)) / weight;
  return { weight, mean, variance: sum(all.map((one) => one.weight * (one.score - mean) ** 2)) / weight };
}

function deviationAt({ mean, covariance }: Belief, index: number): number {
  return Math.sqrt(Math.max(0, covariance[index * mean.length + index] as number));
}

/** Updates the belief in place, for a score that was measured with the variance `noise`. */
function condition({ mean, covariance }: Belief, index: number, score: number, noise: number): void {
  const size = mean.length;
  const row = covariance.slice(index * size, (index + 1) * size);
  const surprise = score - (mean[index] as number);
  for (let a = 0; a < size; a++) {
    const gain = (row[a] as number) / ((row[index] as number) + noise);
    if (gain === 0) continue;
    (mean[a] as number) += gain * surprise;
    for (let b = 0; b < size; b++) (covariance[a * size + b] as number) -= gain * (row[b] as number);
  }
}

/** Samples the scores of all candidates, each given those before it, and returns the index of the highest. */
function sampleBest({ mean, covariance }: Belief, jitter: number, random: () => number): number {
  const sample: Belief = { mean: mean.slice(), covariance: covariance.slice() };
  for (const index of mean.keys()) {
    // The Box-Muller transform.
    const normal = Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random());
    condition(sample, index, (sample.mean[index] as number) + normal * deviationAt(sample, index), jitter);
  }
  return sample.mean.indexOf(Math.max(...sample.mean));
}
