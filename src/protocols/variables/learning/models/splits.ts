/** Tests whether the effect of a point took a step, given the levels (de Jong and Penzer, 1998). */

import { type Levels, merge, type Sample, type Segment } from './levels.ts';
import type { Entry } from './series.ts';
import { dot, minus, type Vector } from './vectors.ts';

/** The estimate of a step. */
export interface Step {
  readonly gap: number;
  /** The inverse of the variance of `gap`. */
  readonly precision: number;
  /** The prior variance of a step: that of one trial of an even mixture of both sides. */
  readonly scale: number;
}

export interface Split {
  readonly since: Sample;
  /** The difference between the loadings of both sides, and the variance of their gap at known levels. */
  readonly apart: Vector;
  readonly error: number;
  readonly step: Step;
  /** The step if trials vary as that mixture does. One trial then adds at most 4 to z², however extreme it is. */
  readonly cautious: Step;
}

const known = new WeakMap<readonly Sample[], readonly (Split | undefined)[]>();

/** Returns the splits of a segment by the last period before the step. Periods with no entry between them share one. */
export function splitsOf(levels: Levels, segment: Segment): readonly (Split | undefined)[] {
  const samples = levels.samplesOf(segment);
  return known.getOrInsertComputed(samples, () => scan(segment, samples));
}

function scan({ entries, series }: Segment, samples: readonly Sample[]): (Split | undefined)[] {
  const tails = samples.slice();
  for (let at = tails.length - 2; at > 0; at--) tails[at] = merge(tails[at] as Sample, tails[at + 1] as Sample);
  const splits: (Split | undefined)[] = [];
  while (splits.length <= (entries[0] as Entry).period) splits.push(undefined);
  let since = samples[0] as Sample;
  for (let at = 1; at < entries.length; at++) {
    const { period } = entries[at] as Entry;
    const split = period < splits.length ? undefined : splitOf(since, tails[at] as Sample, series.noise);
    while (splits.length <= period) splits.push(split);
    since = merge(since, samples[at] as Sample);
  }
  return splits;
}

function splitOf(since: Sample, before: Sample, noise: number): Split {
  const error = 1 / since.precision + 1 / before.precision;
  const apart = minus(since.loadings, before.loadings);
  // The levels were fitted without the step, and have absorbed the rest of it.
  const visible = Math.max(1e-9, 1 - dot(apart, apart) / error);
  const gap = (since.mean - before.mean) / visible;
  const scale = Math.max(noise, (since.variance + before.variance) / 2 + gap ** 2 / 4);
  const excess = (scale - noise) * (1 / since.trials + 1 / before.trials);
  return {
    since,
    apart,
    error,
    step: { gap, scale, precision: visible / error },
    cautious: { gap, scale, precision: 1 / (error / visible + excess) },
  };
}

/** The step that several series have in common. */
export function commonOf(steps: readonly Step[]): Step {
  let precision = 0;
  let gap = 0;
  let scale = 0;
  for (const step of steps) {
    precision += step.precision;
    gap += step.precision * step.gap;
    scale += step.precision * step.scale;
  }
  return { precision, gap: gap / precision, scale: scale / precision };
}

/** The logarithm of the Bayes factor for a step, with a unit-information prior (Kass and Wasserman, 1995). */
export function evidenceOf({ gap, precision, scale }: Step): number {
  const trials = scale * precision;
  return ((gap * gap * precision * trials) / (trials + 1) - Math.log1p(trials)) / 2;
}
