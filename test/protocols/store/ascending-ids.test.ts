/** Generated ids follow the clock, but do not rely on it. */
import { expect, it } from 'vitest';
import { generatedKey, isGeneratedKey, stampOf } from '../../../src/base/access/owned-ids.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { newAscendingId, type Store } from '../../../src/protocols/store/store.ts';

const now = 1.8e12;

function idsAt(dates: readonly number[], seed: number): string[] {
  const left = dates.values();
  const store = { clock: { wallNow: () => left.next().value }, rng: seededRng(seed) } as unknown as Store;
  return dates.map(() => newAscendingId(store));
}

it('an id begins with the stamp of its date', () => {
  expect(idsAt([now], 1)[0]?.slice(0, 8)).toBe(stampOf(now));
});

it.each([
  ['runs', [now, now + 1, now + 60_000]],
  ['stands still', [now, now, now]],
  ['jumps back', [now, 0, -now]],
])('ids ascend, keep their form and differ between nodes while the clock %s', (_, dates) => {
  const ids = idsAt(dates, 1);
  expect(ids.toSorted()).toEqual(ids);
  expect(ids.map(generatedKey).every(isGeneratedKey)).toBe(true);
  expect(new Set([...ids, ...idsAt(dates, 2)]).size).toBe(6);
});
