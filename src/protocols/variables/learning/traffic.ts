/** Derives the share of the trials over time from the cells, so that no history has to be stored. */

import { sum } from '../../../base/collections/weighted.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import type { TrafficPeriod } from '../learning-types.ts';
import type { Cell, Point } from './evidence.ts';
import { keyOf } from './models/moments.ts';

const maxPeriods = 24;

/** Returns periods of equal length, without the empty ones. The trials of a cell are spread evenly over its time. */
export function trafficOf(cells: readonly Cell[], listed: readonly Point[]): TrafficPeriod[] {
  const start = stampToMs(Math.min(...cells.map(({ from }) => from)));
  const end = stampToMs(Math.max(...cells.map(({ until }) => until))) + 1;
  const lengthMs = Math.ceil((end - start) / maxPeriods);
  const byPoint = Map.groupBy(cells, ({ point }) => keyOf(point));
  const keys = listed.map(keyOf);
  const periods: TrafficPeriod[] = [];
  for (let from = start; from < end; from += lengthMs) {
    const until = Math.min(end, from + lengthMs);
    const counts = new Map([...byPoint].map(([key, own]) => [key, trialsWithin(own, from, until)]));
    const trials = sum([...counts.values()]);
    if (trials > 0) periods.push({ from, until, trials, shares: keys.map((key) => (counts.get(key) ?? 0) / trials) });
  }
  return periods;
}

function trialsWithin(cells: readonly Cell[], fromMs: number, untilMs: number): number {
  let issued = 0;
  let ended = 0;
  for (const cell of cells) {
    const start = stampToMs(cell.from);
    const end = stampToMs(cell.until) + 1;
    const part = Math.max(0, Math.min(end, untilMs) - Math.max(start, fromMs)) / (end - start);
    issued += part * cell.issued;
    ended += part * (cell.rated + cell.failed);
  }
  // A trial can be reported without having been issued.
  return Math.max(issued, ended);
}
