import { expect, it, vi } from 'vitest';
import { addCount, memoized, SetMap } from '../../../src/base/collections/maps.ts';

it('remembers results until it needs room', () => {
  const make = vi.fn((key: number) => -key);
  expect([1, 2, 1, 3, 3, 1].map(memoized(2, make))).toEqual([-1, -2, -1, -3, -3, -1]);
  expect(make.mock.calls.flat()).toEqual([1, 2, 3, 1]);
});

it('forgets a key whose count is back at 0', () => {
  const counts = new Map<string, number>();
  expect([2, -1, -1].map((change) => addCount(counts, 'a', change))).toEqual([2, 1, 0]);
  expect(counts.size).toBe(0);
});

it('forgets a key with its last item', () => {
  const sets = new SetMap<string, number>();
  sets.add('a', 1);
  sets.add('a', 2);
  expect([1, 1, 2, 2].map((item) => sets.remove('a', item))).toEqual([true, false, true, false]);
  expect(sets.size).toBe(0);
});
