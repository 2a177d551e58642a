/** Tells a point whose trials get no ratings, such as a model that throws, from ratings that are sparse or late. */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Cell } from '../evidence.ts';
import type { Periods } from './changes.ts';
import { visitAll } from './visit.ts';

/** A point has gone silent when this many of its ratings are overdue. */
export const mostOverdue = 10;

/**
 * Returns a function of the cells of one point. It counts the ratings that the point would have had since its last one,
 * if its trials were rated as often as those of the other points in the same periods, but no more often than usual.
 */
export function* overdueCounter(
  cells: readonly Cell[],
  periods: Periods,
): Generator<void, (own: readonly Cell[]) => number> {
  const issued = periods.sizes.map(() => 0);
  yield* visitAll(cells, (cell) => {
    (issued[periods.indexOf(cell)] as number) += cell.issued;
  });
  const newest = (counts: readonly number[], length: number): number => sum(counts.slice(0, length));
  const usualRate = Math.min(1, sum(periods.sizes) / Math.max(1, sum(issued)));
  return (own) => {
    const silence = own
      .filter(({ rated, failed }) => rated + failed > 0)
      .reduce((least, cell) => Math.min(least, periods.indexOf(cell)), issued.length);
    const unanswered = sum(own.filter((cell) => periods.indexOf(cell) < silence).map((cell) => cell.issued));
    // One rating of another point may be luck.
    const answered = Math.max(0, newest(periods.sizes, silence) - 1);
    return unanswered * Math.min(usualRate, answered / Math.max(1, newest(issued, silence) - unanswered));
  };
}
