import { describe, expect, it } from 'vitest';
import { seeds } from '../seeds.ts';
import { burst, type Callers, simulate, steady, type Tally } from './model.ts';

/** The calls that the host serves in a second. */
const best = 100;
const even = (): number => best;
const cold = (now: number): number => best * Math.min(1, 0.2 + now / 10_000);
const pausing = (fromMs: number, untilMs: number) => (now: number) => (now >= fromMs && now < untilMs ? 0 : best);
const allAnswered = { refused: 0, refusedLate: 0, broken: 0 };

/** Checks that a flood got at least so many answers, and that nearly all other calls were refused on arrival. */
function expectShed({ answered, refused, refusedLate, broken }: Tally, leastAnswered: number): void {
  expect(broken).toBe(0);
  expect(answered).toBeGreaterThan(leastAnswered);
  expect(refusedLate).toBeLessThan(refused / 20);
}

describe.each(seeds(3).flatMap((seed) => [1, 20].map((agents) => [seed, agents])))(
  'seed %i, %i agents',
  (seed, agents) => {
    const run = (pace: (now: number) => number, ...all: (Omit<Callers, 'agents'> & Partial<Callers>)[]) =>
      simulate(seed, pace, ...all.map((callers) => ({ agents, ...callers }))) as [Tally, Tally];

    it.each([2, 10])('keeps its pace at %i times that load, and recovers', (factor) => {
      const afterwards = { calls: steady(best / 2, 120_000, 100_000) };
      const [flood, later] = run(even, { calls: steady(factor * best, 60_000) }, afterwards);
      expectShed(flood, 60 * best);
      expect(later).toMatchObject(allAnswered);
    });

    it('answers what it has accepted although its pace halves', () => {
      const [flood] = run((now) => (now < 50_000 ? best : best / 2), { calls: steady(3 * best, 90_000) });
      expectShed(flood, 70 * best);
      expect(flood.refusedLate).toBe(0);
    });

    it('sits out a pause, also in a flood', () => {
      expect(run(pausing(10_000, 22_000), { calls: steady(0.7 * best, 60_000) })).toMatchObject([allAnswered]);
      expectShed(run(pausing(40_000, 50_000), { calls: steady(3 * best, 70_000) })[0], 60 * best);
    });

    it.each([
      ['at once', { calls: burst(48 * best) }, 48],
      ['in a loop that blocks for 20 s', { calls: burst(20 * best), blocksMs: 10 }, 20],
      ['over 5 s', { calls: steady(6 * best, 5_000) }, 30],
      ['by callers who call three times', { calls: burst(20 * best), followUps: 2 }, 60],
    ])('finishes a burst on a cold node, made %s', (_, callers, seconds) => {
      expect(run(cold, callers)).toMatchObject([{ ...allAnswered, answered: seconds * best }]);
    });

    it('finishes what it can of too large a burst, and refuses the rest before it times out', () => {
      const [{ answered, ...others }] = run(even, { calls: burst(100 * best) });
      expect(answered).toBeGreaterThan(52 * best);
      expect(others).toEqual({ refused: 0, broken: 0, refusedLate: 100 * best - answered });
    });

    it('judges each call by its own timeout and cost', () => {
      const calls = steady(best, 90_000);
      const [hasty, costly] = run(even, { calls, timeoutMs: 15_000 }, { calls, cost: 3 });
      expectShed(hasty, 20 * best);
      expectShed(costly, 20 * best);
    });

    it.each([
      ['slow', { calls: steady(30, 120_000), actionMs: 100 }, 1_200],
      ['flooded', { calls: steady(4 * best, 60_000) }, 45 * best],
    ])('refuses only the calls of a %s agent', (_, callers, leastAnswered) => {
      const [own, others] = run(even, { ...callers, agents: 1 }, { calls: steady(best / 4, 60_000), timeoutMs: 2_000 });
      expectShed(own, leastAnswered);
      expect(others).toMatchObject(allAnswered);
    });
  },
);

it.each(seeds(3))('refuses a flood in which each call has its own agent (seed %i)', (seed) => {
  const [flood] = simulate(seed, even, { calls: steady(3 * best, 60_000), agents: 1e9 });
  expectShed(flood as Tally, 60 * best);
});
