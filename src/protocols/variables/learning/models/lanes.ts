/**
 * Keeps one loud reporter from deciding. Its lane gets at most a third of the weight, and none if the other lanes
 * contradict it ("test then pool", Viele et al., 2014). Where one server makes nearly all reports, the cap would stop
 * learning, so only the test applies.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import { type Cell, laneCount } from '../evidence.ts';
import { Comparison, join, type Moments, none } from './moments.ts';
import { visitAll } from './visit.ts';

/** The rewards of a cell. */
export interface Report {
  readonly cell: Cell;
  readonly rewards: Moments;
}

/** What one trial of a loud lane weighs, by the lane's bit. */
export type Discounts = ReadonlyMap<number, number>;

interface Lane {
  readonly bit: number;
  weight: number;
  from: number;
  /** The start of its newest period. */
  latest: number;
}

/** A lane is loud with this many times the trials of the median of the others. */
const loudness = 2;
/** A lane may always weigh this many trials. */
const leastCap = 10;
/** A lane with more than this many times the trials of all others is not capped. */
const monopoly = 10;
/** The surprise that counts as a contradiction: p is about 0.01. A false alarm only leaves some trials out for a while. */
const contradiction = 3;
/** A lane has left once it has been silent for as long as it was active, within these bounds. */
const patienceMs = { least: 10_000, most: 86_400_000 };

/**
 * Each series holds the reports of one point in one context. A contradiction must also hold without the loudest
 * witness, so that no single reporter can silence another. Lanes that have left are not witnesses, because the scores
 * may have changed since.
 */
export function* discountsOf(series: readonly (readonly Report[])[]): Generator<void, Discounts> {
  const lanes = yield* lanesOf(series);
  const now = Math.max(...lanes.map(({ latest }) => latest));
  const discounts = new Map<number, number>();
  for (const lane of lanes) {
    const witnesses = lanes.filter((one) => one !== lane && discounts.get(one.bit) !== 0 && isPresent(one, now));
    if (witnesses.length < 2) continue;
    if (lane.weight < loudness * (witnesses[witnesses.length >> 1] as Lane).weight) continue;
    const isOutvoted =
      (yield* isContradicted(series, lane, witnesses)) && (yield* isContradicted(series, lane, witnesses.slice(1)));
    discounts.set(lane.bit, isOutvoted ? 0 : Math.min(1, capOf(lane, witnesses) / lane.weight));
  }
  return discounts;
}

function capOf(lane: Lane, witnesses: readonly Lane[]): number {
  const others = sum(witnesses.map(({ weight }) => weight));
  return lane.weight > monopoly * others ? Infinity : Math.max(leastCap, others / 2);
}

/** Returns the loudest first. */
function* lanesOf(series: readonly (readonly Report[])[]): Generator<void, Lane[]> {
  const lanes = Array.from({ length: laneCount }, (_, at) => ({ bit: 1 << at, weight: 0, from: Infinity, latest: 0 }));
  yield* visitAll(series.flat(), ({ cell, rewards }) => {
    const sharing = lanes.filter(({ bit }) => (cell.lanes & bit) !== 0);
    for (const lane of sharing) {
      lane.weight += rewards.weight / sharing.length;
      lane.from = Math.min(lane.from, cell.from);
      lane.latest = Math.max(lane.latest, cell.from);
    }
  });
  return lanes.filter(({ weight }) => weight > 0).sort((a, b) => b.weight - a.weight);
}

function isPresent({ from, latest }: Lane, now: number): boolean {
  return now - latest <= Math.min(patienceMs.most, Math.max(patienceMs.least, latest - from));
}

function* isContradicted(
  series: readonly (readonly Report[])[],
  lane: Lane,
  witnesses: readonly Lane[],
): Generator<void, boolean> {
  const mask = witnesses.reduce((all, { bit }) => all | bit, 0);
  const comparison = new Comparison();
  yield* visitAll(series, (reports) => {
    let own = none;
    let others = none;
    for (const { cell, rewards } of reports) {
      if (cell.lanes === lane.bit) own = join(own, rewards);
      else if ((cell.lanes & mask) !== 0) others = join(others, rewards);
    }
    comparison.add(own, others);
  });
  return comparison.surprise > contradiction;
}
