/**
 * Coarsens time, as an exponential histogram does (Datar et al., "Maintaining Stream Statistics over Sliding Windows",
 * 2002). A period holds at most a fixed share of the trials that came after it. Age is counted in trials, so a change
 * of scores stays equally visible at any rate of trials.
 */

import { breaksOf } from './breaks.ts';
import { numberCells } from './loud-lanes.ts';
import { addRows, type Row, weightOf } from './tally.ts';

const maxPeriods = 48;
const leastShare = 1 / 8;
/** Rows that do not fit with periods of this share are also merged across breaks. */
const crowdedShare = 8;
/** Added to every age, so that the newest periods hold a few trials each. */
const leastAge = 16;

/** The rows from `start` up to `end`. */
interface Period {
  readonly start: number;
  end: number;
  from: number;
  readonly until: number;
  weight: number;
}

/** Merges rows, given newest first, into the finest periods that need at most `spare` rows beyond one a series. */
export function intoPeriods(rows: readonly Row[], spare: number): Row[] {
  const series = numberSeries(rows);
  const budget = new Set(series).size + spare;
  const given = periodsOf(rows);
  const breaks = breaksOf(rows, series);
  let share = leastShare;
  for (;;) {
    const periods = coarsen(given, share, breaks);
    let excess = periods.length / maxPeriods;
    if (excess <= 1) {
      const cells = periods.map((period) => numberCells(rows, series, period));
      excess = cells.reduce((total, numbers) => total + new Set(numbers).size, 0) / budget;
      if (excess <= 1 || periods.length <= 1) {
        return periods.flatMap((period, index) => merge(rows, period, cells[index] as number[])).reverse();
      }
    }
    // The number of periods falls with the logarithm of their ratio, so a large share needs large steps.
    share *= Math.max(share < 1 ? 1.25 : 1.75, excess);
  }
}

/** Gives rows the same number if they have the same point and context. */
export function numberSeries(rows: readonly Row[]): number[] {
  const byContext = new Map<string, Map<string, number>>();
  return rows.map(({ point, context }, index) => {
    const byPoint = byContext.getOrInsertComputed(context, () => new Map());
    return byPoint.getOrInsertComputed(point, () => index);
  });
}

function periodsOf(rows: readonly Row[]): Period[] {
  const periods: Period[] = [];
  for (const row of rows) {
    const { from, until } = row;
    const last = periods.at(-1);
    if (last?.from === from && last.until === until) {
      last.end++;
      last.weight += weightOf(row);
    } else {
      const start = last?.end ?? 0;
      periods.push({ start, end: start + 1, from, until, weight: weightOf(row) });
    }
  }
  return periods;
}

function coarsen(given: readonly Period[], share: number, breaks: ReadonlySet<number>): Period[] {
  const periods: Period[] = [];
  let age = leastAge;
  for (const next of given) {
    const last = periods.at(-1);
    const isWithin = last !== undefined && next.from >= last.from;
    // A late rating joins the period of its trial, even if that one is full, or it would count as a further trial.
    const isLate = isWithin && next.from === next.until;
    const slack = isWithin ? 2 : 1;
    const isBreak = share < crowdedShare && breaks.has(next.until) && next.until !== last?.until;
    if (last !== undefined && (isLate || (!isBreak && last.weight + next.weight <= slack * share * age))) {
      last.end = next.end;
      last.from = Math.min(last.from, next.from);
      last.weight += next.weight;
    } else {
      age += last?.weight ?? 0;
      periods.push({ ...next });
    }
  }
  return periods;
}

function merge(rows: readonly Row[], { start, from, until }: Period, cells: readonly number[]): Row[] {
  const merged = new Map<number, Row>();
  for (const [offset, cell] of cells.entries()) {
    const row = rows[start + offset] as Row;
    const known = merged.get(cell);
    merged.set(cell, known === undefined ? { ...row, from, until } : addRows(known, row));
  }
  return [...merged.values()];
}
