/** The probability that each of some independent normal variables is the highest. */

import { sum } from '../../../../base/collections/weighted.ts';
import { normalCdf } from './normal.ts';

export interface Belief {
  readonly mean: number;
  readonly deviation: number;
}

const steps = 48;
/** Values beyond this many deviations are neglected. */
const reach = 4.5;

/**
 * Integrates over the value of the maximum, whose distribution function is the product of all. Each step's probability
 * is divided by how much each factor grew. The first steps are the shortest, since narrow beliefs matter only there.
 */
export function chancesOf(beliefs: readonly Belief[]): number[] {
  const low = Math.max(...beliefs.map(({ mean, deviation }) => mean - reach * deviation));
  const high = Math.max(...beliefs.map(({ mean, deviation }) => mean + reach * deviation));
  const logsAt = (value: number): number[] =>
    beliefs.map(({ mean, deviation }) => Math.log(normalCdf((value - mean) / deviation)));
  let chances = beliefs.map(() => 0);
  let below = logsAt(low);
  for (let step = 1; step <= steps; step++) {
    const above = logsAt(low + (high - low) * (step / steps) ** 3);
    const [from, to] = [sum(below), sum(above)];
    const rate = to > from ? (Math.exp(to) - Math.exp(from)) / (to - from) : 0;
    chances = chances.map((chance, at) => chance + rate * ((above[at] as number) - (below[at] as number)));
    below = above;
  }
  const total = sum(chances);
  return chances.map((chance) => chance / total);
}
