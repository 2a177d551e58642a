/**
 * Finds the choices whose ratings lack a measure, so that its limit cannot be checked. Pure.
 *
 * A measure may come late, or for a sample of the trials. So a choice is compared with the others in the same time.
 */

import { sum } from '../../../../base/collections/weighted.ts';
import type { Cell, Point } from '../evidence.ts';
import { keyOf } from '../models/moments.ts';
import { trialOf } from './stored.ts';

/** A choice is unmeasured once it has had none of this many measurements, which it would have at another's rate. */
const leastMissed = 20;
/** While no choice has any measurement, the rate is unknown, and this many ratings of a choice count as enough. */
const leastUnmeasured = 200;

const countAfter = (cells: readonly Cell[] = [], stamp: number): number =>
  sum(cells.map(({ from, rated }) => (from > stamp ? rated : 0)));

/** `scores` and `measured` are the cells of the variable's two logs. Returns the points as they are stored. */
export function unmeasuredIn(measure: string, scores: readonly Cell[], measured: readonly Cell[]): Point[] {
  const ratings = Map.groupBy(scores, ({ point }) => keyOf(point));
  const own = measured.filter(({ point, rated }) => rated > 0 && trialOf(measure, point) !== undefined);
  const measurements = Map.groupBy(own, ({ point }) => keyOf(trialOf(measure, point) as Point));
  return [...ratings].flatMap(([choice, cells]) => {
    const last = (measurements.get(choice) ?? []).reduce((latest, { until }) => Math.max(latest, until), 0);
    const missed = countAfter(cells, last);
    if (missed < leastMissed) return [];
    const rates = [...measurements].map(([other, ofOther]) => {
      const count = countAfter(ofOther, last);
      return count / Math.max(1, count, countAfter(ratings.get(other), last));
    });
    const isUnmeasured = rates.length === 0 ? missed >= leastUnmeasured : missed * Math.max(...rates) >= leastMissed;
    return isUnmeasured ? [(cells[0] as Cell).point] : [];
  });
}
