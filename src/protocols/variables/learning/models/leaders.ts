/** Ranks the points that were tried on a surface, and decides whether one of them replaces the incumbent. */

import { seededRng } from '../../../../base/runtime/clock.ts';
import type { Model, Point, Problem, Standing } from '../evidence.ts';
import { margin } from './chances.ts';
import { keyOf } from './moments.ts';
import { normal, z95 } from './normal.ts';
import { Belief } from './regression/belief.ts';
import { jitter, type Prediction } from './regression/gaussian-process.ts';
import { mostSites } from './regression/pool.ts';
import type { Regression } from './regression/regress.ts';
import type { Space } from './space.ts';
import type { Observation } from './weigh.ts';

interface Leaders extends Pick<Model, 'best' | 'standings'> {
  /** The leading points that have a score. */
  readonly tried: readonly Point[];
  bestWithin(subset: Space): Point;
}

interface Entry {
  readonly point: Point;
  readonly observation: Observation | undefined;
  readonly prediction: Prediction;
}

const mostListed = 8;
const samples = 400;

export function* rank(
  space: Space,
  regression: Regression,
  observations: readonly Observation[],
  { incumbent, goal }: Problem,
  toScore: (value: number) => number,
): Generator<void, Leaders> {
  const predict = (point: Point): Prediction => regression.process.predict(space.positionOf(point));
  const quantile = ({ prediction }: Entry, deviations: number): number =>
    prediction.mean + deviations * Math.sqrt(regression.amplitude * prediction.variance);
  const entries: Entry[] = [];
  for (const observation of observations) {
    if (entries.length % 8 === 0) yield;
    entries.push({ point: observation.point, observation, prediction: predict(observation.point) });
  }
  yield;
  const entryAt = (point: Point): Entry => {
    const key = keyOf(point);
    return (
      entries.find((one) => keyOf(one.point) === key) ?? { point, observation: undefined, prediction: predict(point) }
    );
  };
  const holder = entryAt(incumbent);
  const byMerit = (a: Entry, b: Entry): number => quantile(b, -1) - quantile(a, -1);
  const ranked = entries.filter(isScored).sort(byMerit);
  yield;
  const best = bestOf(regression, ranked, holder, goal);
  const listed = [...new Set([best, ...ranked.slice(0, mostListed - 1), holder])];

  function standings(): Standing[] {
    const chances = jointChancesOf(
      regression,
      listed.map(({ prediction }) => prediction),
    );
    return listed.map((entry, index) => {
      const { trials = 0, pending = 0, failed = 0 } = entry.observation ?? {};
      const ends = [-z95, z95].map((deviations) => toScore(quantile(entry, deviations)));
      return {
        point: entry.point,
        trials,
        pending,
        failed,
        mean: isScored(entry) ? toScore(entry.prediction.mean) : undefined,
        interval: isScored(entry) ? [Math.min(...ends), Math.max(...ends)] : undefined,
        chance: chances[index] as number,
      };
    });
  }

  function bestWithin(subset: Space): Point {
    if (subset.allows(best.point)) return best.point;
    // A pinned number may never have been tried, so each leader stands in for its neighbour with that number.
    const allowed = new Map<string, Entry>();
    const isAllowed = ({ point }: Entry): boolean => subset.allows(point);
    for (const { point: tried, observation } of [...ranked.filter(isAllowed), ...ranked]) {
      if (allowed.size === mostSites) break;
      const point = subset.confine(tried);
      const hasChoices = Object.entries(tried).every(
        ([name, value]) => typeof value === 'number' || point[name] === value,
      );
      if (hasChoices)
        allowed.getOrInsertComputed(keyOf(point), () => ({ point, observation, prediction: predict(point) }));
    }
    const home = subset.confine(incumbent);
    return bestOf(regression, [...allowed.values()].sort(byMerit), allowed.get(keyOf(home)) ?? entryAt(home), goal)
      .point;
  }

  return { best: best.point, bestWithin, tried: ranked.slice(0, mostSites).map(({ point }) => point), standings };
}

function isScored({ observation }: Entry): boolean {
  return observation !== undefined && observation.weight > 0;
}

/**
 * The incumbent stays until the settings are shown to matter and the leader is ahead of it. Its successor is the point
 * with the most trials among those that are about level with the leader, so that equal neighbours rarely trade places.
 */
function bestOf(regression: Regression, ranked: readonly Entry[], holder: Entry, goal: Problem['goal']): Entry {
  const [leader] = ranked;
  if (leader === undefined) return holder;
  const lead = (entry: Entry): number => leadOf(regression, leader.prediction, entry.prediction);
  // Chance alone rarely separates any of the pairs by more (the universal threshold: Donoho and Johnstone 1994).
  const threshold = Math.sqrt(2 * Math.log(ranked.length ** 2));
  const matters = ranked.some((entry) => lead(entry) > threshold);
  const isBeaten = matters && (!isScored(holder) || lead(holder) > margin);
  // A program that picks its own values may never score the incumbent, even if that was suggested to it.
  const leading = leader.observation as Observation;
  const isAwaited = (holder.observation?.pending ?? 0) > leading.trials;
  const isBypassed = !isScored(holder) && !isAwaited && hasSucceeded(leading, goal);
  if (!isBeaten && !isBypassed) return holder;
  const weightOf = ({ observation }: Entry): number => observation?.own.weight ?? 0;
  return ranked.filter((entry) => lead(entry) <= margin / 3).reduce((a, b) => (weightOf(b) > weightOf(a) ? b : a));
}

function hasSucceeded({ mean, failed, trials }: Observation, goal: Problem['goal']): boolean {
  return goal === 'score' ? mean > 0 : failed <= trials;
}

/** How far `a` is ahead of `b`, in standard errors. */
function leadOf({ process, amplitude }: Regression, a: Prediction, b: Prediction): number {
  const variance = Math.max(jitter, a.variance + b.variance - 2 * process.covariance(a, b));
  return (a.mean - b.mean) / Math.sqrt(amplitude * variance);
}

/** Counts how often each is the highest in joint samples. The seed is fixed, so all nodes show the same chances. */
function jointChancesOf({ process, amplitude }: Regression, predictions: readonly Prediction[]): number[] {
  const random = seededRng(0).float;
  const belief = new Belief(process, predictions);
  const factor = predictions.map((_, index) => belief.measure(index, 0));
  const wins = predictions.map(() => 0);
  for (let sample = 0; sample < samples; sample++) {
    const values = predictions.map(({ mean }) => mean);
    for (const shifts of factor) {
      const surprise = Math.sqrt(amplitude) * normal(random);
      for (let index = 0; index < values.length; index++)
        (values[index] as number) += surprise * (shifts[index] as number);
    }
    (wins[values.indexOf(Math.max(...values))] as number)++;
  }
  return wins.map((count) => count / samples);
}
