/**
 * Finds where the scores or the failures of a series jump. A choice that has degraded gets few further trials. If those merged with the
 * period before the change, the change would vanish, and the choice would look like the best again.
 */

import { contrast, join, type Moments, none } from '../models/moments.ts';
import { addRows, outcomesOf, type Row } from './tally.ts';

/** Three standard errors. That is less than a model asks for, since a false break only costs one period. */
const leastContrast = 9;
const maxBreaks = 6;

interface Break {
  /** The end of the last period before the jump. */
  readonly until: number;
  readonly contrast: number;
}

/** Returns the ends of the periods that should not merge with later ones. The rows are given newest first. */
export function breaksOf(rows: readonly Row[], series: readonly number[]): ReadonlySet<number> {
  const bySeries = new Map<number | undefined, Row[]>();
  rows.forEach((row, index) => {
    const own = bySeries.getOrInsertComputed(series[index], () => []);
    own.push(own.at(-1)?.until === row.until ? addRows(own.pop() as Row, row) : row);
  });
  // Only the latest change matters, but the latest break may be false.
  const breaks = [...bySeries.values()].flatMap((own) => [
    ...segment(
      own.filter(({ rated }) => rated > 0),
      scoresOf,
    ).slice(-2),
    ...(own.some(({ failed }) => failed > 0) ? segment(own, failuresOf).slice(-2) : []),
  ]);
  breaks.sort((a, b) => b.contrast - a.contrast);
  return new Set(breaks.slice(0, maxBreaks).map(({ until }) => until));
}

/** Binary segmentation: returns the sharpest break, and then those after it. */
function segment(rows: readonly Row[], momentsOf: (row: Row) => Moments): Break[] {
  const later = [none];
  for (const row of rows) later.push(join(later.at(-1) as Moments, momentsOf(row)));
  let earlier = none;
  let sharpest: Break | undefined;
  for (let index = rows.length - 1; index > 0; index--) {
    const row = rows[index] as Row;
    earlier = join(earlier, momentsOf(row));
    const value = contrast(later[index] as Moments, earlier);
    if (value > (sharpest?.contrast ?? leastContrast)) sharpest = { until: row.until, contrast: value };
  }
  if (sharpest === undefined) return [];
  const { until } = sharpest;
  return [
    sharpest,
    ...segment(
      rows.filter((row) => row.until > until),
      momentsOf,
    ),
  ];
}

function scoresOf({ rated, sum, squares }: Row): Moments {
  const mean = sum / rated;
  return { weight: rated, mean, variance: Math.max(0, squares / rated - mean * mean) };
}

function failuresOf(row: Row): Moments {
  const weight = Math.max(1, row.issued, outcomesOf(row));
  const mean = row.failed / weight;
  return { weight, mean, variance: mean * (1 - mean) };
}
