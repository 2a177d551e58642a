/**
 * Finds out when scores changed. A clear change restarts learning, as in GLR-klUCB (Besson et al., 2022). A change that
 * is only possible directs some exploration, as in change-point Thompson sampling (Mellor and Shapiro, 2013).
 */

import type { Cell } from '../evidence.ts';
import { bayesFactor, Comparison, join, type Moments, none, type Suspicion } from './moments.ts';
import { visitAll } from './visit.ts';

/** The rewards of each period, the newest first. */
export type History = readonly Moments[];

export interface Periods {
  /** The number of trials in each period, the newest first. */
  readonly sizes: readonly number[];
  indexOf(cell: Cell): number;
}

/** The prior odds that some point has changed. Retrying the losers then takes about the square root of all trials. */
const changeOdds = 0.03;
/** The surprise of a clear change: p is about 0.00003 for each period. */
const clearChange = 8;

/** Orders the periods by their midpoints, since those of a site that was offline can overlap the others. */
export function* periodsOf(cells: readonly Cell[]): Generator<void, Periods> {
  const timeOf = ({ from, until }: Cell): number => (from + until) / 2;
  const counts = new Map<number, number>();
  yield* visitAll(cells, (cell) => {
    counts.set(timeOf(cell), (counts.get(timeOf(cell)) ?? 0) + cell.rated + cell.failed);
  });
  const times = [...counts.keys()].sort((a, b) => b - a);
  const indexes = new Map(times.map((time, at) => [time, at]));
  return {
    sizes: times.map((time) => counts.get(time) as number),
    indexOf: (cell) => indexes.get(timeOf(cell)) as number,
  };
}

/** Returns how many of the newest `count` periods followed the last clear change, by binary segmentation. */
export function* periodsSinceChange(histories: readonly History[], count: number): Generator<void, number> {
  const comparisons = Array.from({ length: count }, () => new Comparison());
  yield* visitAll(histories, (history) => {
    forEachSplit(history.slice(0, count), (at, since, before) => comparisons[at]?.add(since, before));
  });
  const surprises = comparisons.map(({ surprise }) => surprise);
  const most = Math.max(...surprises);
  return most > clearChange ? yield* periodsSinceChange(histories, surprises.indexOf(most)) : count;
}

/** Lists the changes that a history may hide. `shares` has each period's share of all trials. */
export function suspicionsOf(history: History, shares: readonly number[]): Suspicion[] {
  const suspicions: Suspicion[] = [];
  forEachSplit(history, (at, since, before) => {
    if (before.weight === 0) return;
    let odds = changeOdds * (shares[at] as number) * bayesFactor(since, before);
    // Splits with no trial between them are one hypothesis.
    if (suspicions.at(-1)?.rewards === since) odds += (suspicions.pop() as Suspicion).odds;
    suspicions.push({ odds, rewards: since });
  });
  return suspicions;
}

/** Visits each way to split a history. `since` joins its newest `at` periods, and `before` joins the others. */
function forEachSplit(history: History, visit: (at: number, since: Moments, before: Moments) => void): void {
  const tails = history.slice();
  for (let at = tails.length - 2; at >= 0; at--) tails[at] = join(tails[at] as Moments, tails[at + 1] as Moments);
  let since = none;
  history.forEach((period, at) => {
    visit(at, since, tails[at] as Moments);
    since = join(since, period);
  });
}
