import { expect, it } from 'vitest';
import type { Entry } from '../../../../src/work/workflows/journal/commands.ts';
import { mayPassOn } from '../../../../src/work/workflows/run/core/repeats.ts';

const moves = (count: number): string => ' left taken'.repeat(count);

it.each([
  ['taken began', false],
  [`taken began${moves(1)}`, true],
  [`taken began${moves(4)}`, true],
  [`taken began${moves(5)}`, false],
  [`taken began${moves(5)} retrying lost taken`, true],
  ['taken began lost taken refused taken', false],
])('after %s, a step may be passed on: %s', (kinds, may) => {
  const entries = kinds.split(' ').map((kind) => ({ kind, call: /began|retrying/.test(kind) ? 0 : undefined }));
  expect(mayPassOn(entries as Entry[], 0)).toBe(may);
});
