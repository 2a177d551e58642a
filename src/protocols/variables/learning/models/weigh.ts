/**
 * Turns cells into one observation of each point, for both models. It discounts loud reporters, finds the last change
 * of the scores, and lets the trials since then borrow from earlier ones and from other contexts. Age alone takes no
 * weight from a trial.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Cell, Point, Problem, Sums } from '../evidence.ts';
import { borrow, exceptionsOf } from './borrow.ts';
import { type History, type Periods, periodsOf, periodsSinceChange, suspicionsOf } from './changes.ts';
import { type Discounts, discountsOf, type Report } from './lanes.ts';
import { join, joinAll, keyOf, type Moments, none, type Suspicion, withWeight } from './moments.ts';
import { overdueCounter } from './overdue.ts';
import { scaleOf, withoutWildScores } from './rewards.ts';
import { visitAll } from './visit.ts';

/** The rewards of a point, with its failures as bad ones. Its weight is 0 while all its trials are pending. */
export interface Observation extends Moments {
  readonly point: Point;
  /** The rewards in this context since the last change, without what is borrowed. */
  readonly own: Moments;
  /** The rewards of all contexts together. */
  readonly overall: Moments;
  /** Plain counts within the context. `trials` are those that were rated. */
  readonly trials: number;
  readonly pending: number;
  readonly failed: number;
  /** How many ratings should have come since its last one, judging by the other points. */
  readonly overdue: number;
  readonly suspicions: readonly Suspicion[];
}

export interface Weighed {
  /** One for each point, in the order of their keys. */
  readonly observations: readonly Observation[];
  /** Converts a reward to the user's units. */
  toScore(reward: number): number;
}

interface Tried {
  readonly point: Point;
  readonly cells: Cell[];
  /** The reports of each context. */
  readonly series: Map<string, Report[]>;
}

/** The empty context stands for all trials together. */
export function* weigh(problem: Problem, cells: readonly Cell[], context: string): Generator<void, Weighed> {
  const tried = yield* byPoint(cells);
  const { rewardsOf, toScore } = scaleOf(
    problem.goal,
    tried.map((one) => totalOf(withoutWildScores(problem.goal, one.cells))),
  );
  yield* visitAll(tried, (one) => {
    for (const cell of withoutWildScores(problem.goal, one.cells)) {
      const rewards = rewardsOf(cell);
      if (rewards.weight === 0) continue;
      const reports = one.series.get(cell.context) ?? [];
      reports.push({ cell, rewards });
      one.series.set(cell.context, reports);
    }
  });
  const periods = yield* periodsOf(cells);
  const { current, discounts } = yield* screen(
    tried.flatMap(({ series }) => [...series.values()]),
    periods,
  );
  const currentSize = sum(periods.sizes.slice(0, current));
  const shares = periods.sizes.map((size) => size / currentSize);
  const overdueOf = yield* overdueCounter(cells, periods);
  const isOwn = (name: string): boolean => context === '' || name === context;

  const observations: Observation[] = [];
  yield* visitAll(tried, ({ point, cells: all, series }) => {
    let own: History = periods.sizes.map(() => none);
    const others: Moments[] = [];
    for (const [name, reports] of series) {
      const history = historyOf(reports, periods, discounts);
      if (isOwn(name)) own = own.map((period, at) => join(period, history[at] as Moments));
      else others.push(presentOf(history, current));
    }
    const present = presentOf(own, current);
    const { weight, mean, variance } = borrow(present, others);
    const { issued, rated, failed } = totalOf(all.filter((cell) => isOwn(cell.context)));
    observations.push({
      point,
      weight,
      mean,
      variance,
      own: joinAll(own.slice(0, current)),
      overall: joinAll([present, ...others]),
      trials: rated,
      pending: Math.max(0, issued - rated - failed),
      failed,
      overdue: overdueOf(all),
      suspicions: [...suspicionsOf(own.slice(0, current), shares), ...exceptionsOf(present, others)],
    });
  });
  return { observations, toScore };
}

/** Returns how many periods followed the last change, and the discounts of loud lanes in those. */
function* screen(
  series: readonly (readonly Report[])[],
  periods: Periods,
): Generator<void, { readonly current: number; readonly discounts: Discounts }> {
  const discounts = yield* discountsOf(series);
  const histories: History[] = [];
  yield* visitAll(series, (reports) => histories.push(historyOf(reports, periods, discounts)));
  const current = yield* periodsSinceChange(histories, periods.sizes.length);
  if (current === periods.sizes.length) return { current, discounts };
  // Lanes that were busy on different sides of the change only seemed to disagree.
  const recent = series.map((reports) => reports.filter(({ cell }) => periods.indexOf(cell) < current));
  return { current, discounts: yield* discountsOf(recent) };
}

function historyOf(reports: readonly Report[], periods: Periods, discounts: Discounts): History {
  const history = periods.sizes.map(() => none);
  for (const { cell, rewards } of reports) {
    const at = periods.indexOf(cell);
    const weight = rewards.weight * (discounts.get(cell.lanes) ?? 1);
    history[at] = join(history[at] as Moments, withWeight(rewards, weight));
  }
  return history;
}

/** The rewards of the newest `current` periods, with what they borrow from those before the change. */
function presentOf(history: History, current: number): Moments {
  return borrow(joinAll(history.slice(0, current)), [joinAll(history.slice(current))]);
}

function* byPoint(cells: readonly Cell[]): Generator<void, Tried[]> {
  const byKey = new Map<string, Tried>();
  // Cells often share the object of their point, which saves making its key again.
  const byObject = new Map<Point, Tried>();
  const add = (point: Point): Tried => {
    const key = keyOf(point);
    const tried = byKey.get(key) ?? { point, cells: [], series: new Map() };
    byKey.set(key, tried);
    byObject.set(point, tried);
    return tried;
  };
  yield* visitAll(cells, (cell) => (byObject.get(cell.point) ?? add(cell.point)).cells.push(cell));
  return [...byKey.keys()].sort().map((key) => byKey.get(key) as Tried);
}

function totalOf(cells: readonly Sums[]): Sums {
  const total = { issued: 0, failed: 0, rated: 0, sum: 0, squares: 0 };
  for (const cell of cells) {
    total.issued += cell.issued;
    total.failed += cell.failed;
    total.rated += cell.rated;
    total.sum += cell.sum;
    total.squares += cell.squares;
  }
  return total;
}
