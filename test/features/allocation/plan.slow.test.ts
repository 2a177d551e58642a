import { describe, expect, test } from 'vitest';
import { realClock, seededRng } from '../../../src/base/runtime/clock.ts';
import { type Market, type Quote, roomOf } from '../../../src/features/allocation/planning/assignment.ts';
import { plan } from '../../../src/features/allocation/planning/plan.ts';
import type { Solve } from '../../../src/features/allocation/solver/program.ts';
import { solverFor } from '../../../src/features/allocation/solver/solver.ts';
import { size } from '../../simulation/seeds.ts';
import { drawTight, optimumOf, styles, worthOfPlan } from './markets.ts';

const unlimited = Number.POSITIVE_INFINITY;
const solver = { solve: solverFor(realClock), solveMs: 600_000 };
const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const totalOf = (wins: readonly Quote[]): number => wins.reduce((sum, { price }) => sum + price, 0);

/** Prices are exact in floating point, at any scale, and some are a billion times the others. */
function drawMarket(seed: number): Market {
  const rng = seededRng(seed);
  const scale = 2 ** [-30, -2, 10][rng.below(3)]!;
  const orNone = (limit: number): number => (rng.below(3) === 0 ? unlimited : limit);
  const price = (): number => scale * (rng.below(12) === 0 ? 2 ** 30 : rng.below(9));
  const supply = times(1 + rng.below(4), () => 1 + rng.below(2));
  const rooms = times(1 + rng.below(3), () => roomOf(orNone(rng.below(4)), orNone(scale * rng.below(16))));
  const quotes = supply.flatMap((_, lot) => rooms.map((_, bidder) => ({ lot, bidder, price: price() })));
  return { goal: seed % 2 ? 'lowestCost' : 'highestBid', supply, rooms, quotes: quotes.filter(() => rng.below(5) > 0) };
}

const fits = ({ supply, rooms }: Market, wins: readonly Quote[]): boolean =>
  supply.every((units, at) => wins.filter(({ lot }) => lot === at).length <= units) &&
  rooms.every(({ capacity, budget }, at) => {
    const own = wins.filter(({ bidder }) => bidder === at);
    return own.length <= capacity && totalOf(own) <= budget;
  });

function* everyPlan(market: Market, wins: readonly Quote[] = [], from = 0): Generator<readonly Quote[]> {
  if (!fits(market, wins)) return;
  yield wins;
  for (let at = from; at < market.quotes.length; at++) yield* everyPlan(market, [...wins, market.quotes[at]!], at);
}

const scoreOf = ({ goal }: Market, wins: readonly Quote[]): [number, number] =>
  goal === 'lowestCost' ? [wins.length, -totalOf(wins)] : [0, totalOf(wins)];

test('a plan is as good as the best that brute force finds', async () => {
  for (let seed = 0; seed < 300; seed++) {
    const market = drawMarket(seed);
    const { wins, unproven } = await plan(market, solver);
    const scores = Array.from(everyPlan(market), (one) => scoreOf(market, one));
    const [best] = scores.sort((a, b) => b[0] - a[0] || b[1] - a[1]);
    expect([fits(market, wins), scoreOf(market, wins), unproven], `seed ${seed}`).toEqual([true, best, undefined]);
  }
});

test.each(styles)('with tight limits and %s amounts, a plan is called optimal only if it is', async (style) => {
  // With mixed amounts, a single search of HiGHS 1.15 is wrong about the first three.
  const seeds = [163, 747, 2_360, ...times(size(12, 300), (seed) => seed)];
  let proven = 0;
  for (const seed of seeds) {
    const { whole, market } = drawTight(style, seed);
    const { wins, unproven } = await plan(market, solver);
    const worth = worthOfPlan(whole, wins);
    if (unproven !== undefined) continue;
    expect(worth, `seed ${seed}`).toBe(optimumOf(whole));
    proven += 1;
  }
  expect(proven / seeds.length).toBeGreaterThan(style === 'huge' ? 0 : 0.9);
});

test('a search that wrongly stops at its start is overruled', async () => {
  const quotes = [6, 5, 5, 3].map((price, lot) => ({ lot, bidder: 0, price: price + 1 / Math.PI }));
  const market: Market = { goal: 'highestBid', supply: [1, 1, 1, 1], rooms: [roomOf(unlimited, 11)], quotes };
  const solve: Solve = async (program, limitMs) =>
    program.attempt === 0 ? { values: program.incumbent } : solver.solve(program, limitMs);
  expect(await plan(market, { ...solver, solve })).toEqual({ wins: quotes.slice(1, 3) });
});

test('a plan keeps every limit and wastes no room, whatever the solver returns', async () => {
  for (let seed = 0; seed < 300; seed++) {
    const market = drawMarket(seed);
    const rng = seededRng(seed);
    const solve: Solve = async ({ costs }) => ({ values: costs.map(() => 4 * rng.float() - 1) });
    const { wins } = await plan(market, { ...solver, solve });
    const further = market.quotes.filter((quote) => fits(market, [...wins, quote]));
    expect([fits(market, wins), further], `seed ${seed}`).toEqual([true, []]);
  }
});

test('0.1 and 0.2 fit into a budget of 0.3', async () => {
  const quotes = [0.1, 0.2].map((price, lot) => ({ lot, bidder: 0, price }));
  const { wins } = await plan({ goal: 'highestBid', supply: [1, 1], rooms: [roomOf(2, 0.3)], quotes }, solver);
  expect(wins).toHaveLength(2);
});

describe('a market that is too hard to solve', () => {
  const rng = seededRng(1);
  const hard: Market = {
    goal: 'highestBid',
    supply: times(100, () => 1),
    rooms: times(20, () => roomOf(unlimited, 5)),
    quotes: times(2_000, (at) => ({ lot: at % 100, bidder: Math.floor(at / 100), price: 1 + rng.float() })),
  };

  test('gets a plan that says so', async () => {
    const { wins, unproven } = await plan(hard, { ...solver, solveMs: 1 });
    expect(unproven).toBe('the solver ran out of time');
    expect(fits(hard, wins)).toBe(true);
    expect(totalOf(wins)).toBeGreaterThan(80);
  });

  test('leaves the event loop free, and an abort frees the solver', async () => {
    const stop = new AbortController();
    const solve: Solve = (program, limitMs) => {
      if (program.incumbent) setImmediate(() => stop.abort(new Error('cancelled')));
      return solverFor(realClock, stop.signal)(program, limitMs);
    };
    await expect(plan(hard, { ...solver, solve })).rejects.toThrow('cancelled');
    const next = await plan({ ...hard, rooms: times(20, () => roomOf(1, unlimited)) }, solver);
    expect([next.wins.length, next.unproven]).toEqual([20, undefined]);
  });
});
