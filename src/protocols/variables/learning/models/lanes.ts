/**
 * Finds loud reporters that the others contradict. Volume alone is harmless, since one server often makes most reports,
 * so a loud lane counts fully while it agrees with the rest ("test then pool", Viele et al., 2014).
 */

import { type Cell, laneCount } from '../evidence.ts';
import { Comparison, join, type Moments, none } from './moments.ts';
import { inSlices } from './slices.ts';

/** The rewards of a cell. */
export interface Report {
  readonly cell: Cell;
  readonly rewards: Moments;
}

interface Lane {
  readonly bit: number;
  weight: number;
  from: number;
  /** The start of its newest period. */
  latest: number;
}

/** A lane is loud with this many times the trials of the median of the others. */
const loudness = 2;
/** The surprise that counts as a contradiction: p is about 0.01. A false alarm only leaves some trials out for a while. */
const contradiction = 3;
/** A lane has left once it has been silent for as long as it was active, within these bounds. */
const patienceMs = { least: 10_000, most: 86_400_000 };

/**
 * Returns the bits of the lanes to leave out. Each series holds the reports of one point in one context. The contradiction must
 * also hold without the loudest witness, so that no single reporter can silence another. Lanes that have left are not
 * witnesses, because the scores may have changed since.
 */
export function* outvotedLanes(series: readonly (readonly Report[])[]): Generator<void, ReadonlySet<number>> {
  const lanes = yield* lanesOf(series);
  const now = Math.max(...lanes.map(({ latest }) => latest));
  const outvoted = new Set<number>();
  for (const lane of lanes) {
    const witnesses = lanes.filter((other) => other !== lane && !outvoted.has(other.bit) && isPresent(other, now));
    if (witnesses.length < 2) continue;
    if (lane.weight < loudness * (witnesses[witnesses.length >> 1] as Lane).weight) continue;
    if (!(yield* isContradicted(series, lane, witnesses))) continue;
    if (yield* isContradicted(series, lane, witnesses.slice(1))) outvoted.add(lane.bit);
  }
  return outvoted;
}

/** Returns the loudest first. */
function* lanesOf(series: readonly (readonly Report[])[]): Generator<void, Lane[]> {
  const lanes = Array.from({ length: laneCount }, (_, at) => ({ bit: 1 << at, weight: 0, from: Infinity, latest: 0 }));
  yield* inSlices(series, (reports) => {
    for (const { cell, rewards } of reports) {
      const sharing = lanes.filter(({ bit }) => (cell.lanes & bit) !== 0);
      for (const lane of sharing) {
        lane.weight += rewards.weight / sharing.length;
        lane.from = Math.min(lane.from, cell.from);
        lane.latest = Math.max(lane.latest, cell.from);
      }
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
  yield* inSlices(series, (reports) => {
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
