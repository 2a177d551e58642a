/** What stays of many trials, and how much room it takes. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../../../src/base/runtime/clock.ts';
import type { Rating } from '../../../../../src/protocols/variables/learning/sums/events.ts';
import { Ledger } from '../../../../../src/protocols/variables/learning/sums/ledger.ts';
import { rating, Store, totalOf } from './world.ts';

/** Rates trials, saves after every `batch` of them, and returns what another node then reads. */
function stored(count: number, batch: number, make: (number: number) => Rating, store = new Store()): Ledger {
  const ledger = new Ledger(1);
  for (let number = 1; number <= count; number++) {
    ledger.rate(make(number));
    if (number % batch === 0 || number === count) store.save(ledger);
  }
  return store.load(new Ledger(2));
}

const day = 86_400_000 * 2_048;

it.each([
  ['one a day', 600, 1, (number: number): number => number * day],
  ['thousands a second', 20_000, 5_000, (number: number): number => number],
  ['a burst and then one a day', 3_000, 20, (number: number): number => number + Math.max(0, number - 2_900) * day],
])('keeps a change of any age visible, at %s', (_, count, batch, stampOf) => {
  const cells = stored(count, batch, (number) =>
    rating(stampOf(number), { id: 0, point: { '': `p${number % 3}` } }),
  ).cells();
  for (let age = 20; age < count; age *= 2) {
    const newer = cells.filter(({ from }) => from > stampOf(count - age));
    expect(totalOf(newer).rated).toBeGreaterThanOrEqual(0.6 * age);
  }
});

it('keeps a lane that turns loud apart from the others', () => {
  const cells = stored(6_000, 200, (at) =>
    rating(at, at > 5_000 && at % 2 === 0 ? { by: 3, score: 1 } : { score: 0 }),
  ).cells();
  expect(totalOf(cells.filter(({ lanes }) => lanes === 1 << 3)).sum).toBeGreaterThan(400);
});

it('folds rare contexts, and admits a frequent one that comes late', () => {
  const ledger = stored(4_000, 100, (at) => rating(at, { context: at > 3_000 && at % 4 === 0 ? 'late' : `user${at}` }));
  const byContext = Map.groupBy(ledger.cells(), ({ context }) => context);
  expect(byContext.size).toBe(33);
  expect(totalOf(byContext.get('late') ?? []).rated).toBe(250);
  expect(totalOf(ledger.cells()).rated).toBe(4_000);
  expect(ledger.reporters).toHaveLength(128);
});

it('folds points into close ones that were tried, also on a logarithmic scale, and corrects them there', () => {
  const rng = seededRng(1);
  const ratings = Array.from({ length: 2_000 }, (_, index) => {
    const exponent = -6 * rng.float();
    return rating(index + 1, { point: { rate: 10 ** exponent }, score: exponent });
  });
  const ledger = stored(2_000, 100, (at) => ratings[at - 1] as Rating);
  const tried = new Set(ratings.map(({ point }) => point['rate']));
  const kept = new Set(ledger.cells().map(({ point }) => point['rate']));
  expect([kept.size, kept.isSubsetOf(tried)]).toEqual([160, true]);
  for (const one of ratings.slice(0, 200)) ledger.rate({ ...one, score: 'failed', ratedAt: 3_000 });
  expect(totalOf(ledger.cells())).toMatchObject({ rated: 1_800, failed: 200 });
  for (const { point, sum, rated } of ledger.cells()) {
    expect(Math.abs(sum - rated * Math.log10(point['rate'] as number))).toBeLessThanOrEqual(0.3 * rated);
  }
});

it('keeps every trial of 1,000 choices, and stays readable with more and longer ones', () => {
  const many = stored(5_000, 1_000, (at) => rating(at, { point: { '': `prompt ${at % 1_000}` }, score: 0.3 }));
  expect(totalOf(many.cells()).rated).toBe(5_000);
  const tooMany = stored(2_000, 1_000, (at) =>
    rating(at, { point: { '': String(at % 2 === 0 ? 0 : at).padEnd(256) } }),
  );
  expect(totalOf(tooMany.cells().filter(({ point }) => point[''] === '0'.padEnd(256))).rated).toBe(1_000);
});

it('stores as much for 1,000,000 trials as for 100,000, within a fifth', { tags: ['large'] }, () => {
  const rng = seededRng(1);
  const [small, large] = [new Store(), new Store()];
  const make = (at: number): Rating =>
    rating(2 ** 50 + at, { point: { '': `p${rng.below(20)}` }, score: rng.below(2) });
  stored(100_000, 5_000, make, small);
  expect(totalOf(stored(1_000_000, 5_000, make, large).cells()).rated).toBe(1_000_000);
  expect(large.bytes).toBeLessThan(1.2 * small.bytes);
  expect(large.base?.length).toBeLessThan(1.2 * (small.base?.length ?? 0));
});

it('keeps a large batch of late ratings in the periods of their issues', () => {
  const ledger = new Ledger(1);
  for (let at = 1; at <= 6_000; at++) ledger.issue(rating(at));
  new Store().save(ledger);
  for (let at = 1; at <= 3_000; at++) ledger.rate(rating(at, { ratedAt: 6_000 + at }));
  const periods = [...Map.groupBy(ledger.cells(), ({ until }) => until).values()].map(totalOf);
  expect(periods.filter(({ issued, rated }) => rated > issued)).toEqual([]);
  expect(totalOf(periods).rated).toBe(3_000);
});
