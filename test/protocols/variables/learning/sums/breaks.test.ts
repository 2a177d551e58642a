import { expect, it } from 'vitest';
import { compact } from '../../../../../src/protocols/variables/learning/sums/compact.ts';
import type { Row } from '../../../../../src/protocols/variables/learning/sums/tally.ts';
import { atSecond, bestOf, modelOf, thumbs } from '../models/choices.ts';

it('a choice that degraded does not become the best again when its last trials grow old', () => {
  let rows: readonly Row[] = [];
  let second = 0;
  const add = (choice: number, count: number, rate: number): void => {
    const cell = thumbs(choice, count, rate, atSecond(second++));
    rows = compact({ rows: [...rows, { ...cell, point: JSON.stringify(cell.point) }], reporters: [] }).rows;
  };
  while (second < 50) add(0, 40, 0.9);
  add(0, 40, 0.4);
  while (second < 100) add(1, 1_000, 0.7);
  const cells = rows.map((row) => ({ ...row, point: JSON.parse(row.point) }));
  expect(bestOf(modelOf(2, cells))).toBe(1);
});
