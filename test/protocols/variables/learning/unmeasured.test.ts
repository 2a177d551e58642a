import { expect, it } from 'vitest';
import type { Cell, Point } from '../../../../src/protocols/variables/learning/evidence.ts';
import { unmeasuredIn } from '../../../../src/protocols/variables/learning/measures/unmeasured.ts';

/** The counts of each choice in successive periods. */
type Counts = Record<string, readonly number[]>;

const cellOf = (point: Point, rated: number, period: number): Cell => {
  const sums = { issued: rated, failed: 0, rated, sum: rated, squares: rated };
  return { point, context: '', lanes: 1, from: period + 1, until: period + 1, ...sums };
};
const cellsOf = (setting: string, counts: Counts): Cell[] =>
  Object.entries(counts).flatMap(([choice, all]) => all.map((rated, at) => cellOf({ [setting]: choice }, rated, at)));

it.each<[string, Counts, Counts, string[]]>([
  ['never has the measure', { a: [30], b: [30] }, { a: [30] }, ['b']],
  ['has stopped giving it', { a: [900, 30], b: [900, 30] }, { a: [900, 30], b: [900] }, ['b']],
  ['has few ratings', { a: [30], b: [19] }, { a: [30] }, []],
  ['has not been sampled yet', { a: [1_000], b: [100] }, { a: [10] }, []],
  ['waits for it as all do', { a: [50, 900], b: [50, 900] }, { a: [50], b: [50] }, []],
  ['lacks it for long as all do', { a: [200], b: [30] }, {}, ['a']],
])('a choice that %s', (_, ratings, measurements, expected) => {
  const points = unmeasuredIn('cost', cellsOf('', ratings), cellsOf('cost', measurements));
  expect(points.map((point) => point[''])).toEqual(expected);
});
