/** The simulation of the agreement protocol. Every adversary gets seeds of its own. */
import { describe, expect, it } from 'vitest';
import { seeds } from '../seeds.ts';
import { adversaryNames } from './adversaries/catalogue.ts';
import { planFor } from './plan.ts';
import { reportFailure, runSeed } from './run.ts';
import { Simulation } from './simulation.ts';

/** These read old values while the validators changed. */
const staleReads = [2, 4, 6, 22, 28];
const all = seeds(40);
const each = all.slice(0, Math.max(3, Math.floor(all.length / 20)));

function expectClean(seed: number, only?: readonly string[]): void {
  const { plan, violation } = runSeed(seed, only);
  if (violation !== undefined) expect.fail(reportFailure(plan, violation, only));
}

describe('agreement under crashes, partitions, bad networks and liars', () => {
  it.each(seeds(40, staleReads))('holds for seed %i', (seed) => expectClean(seed));

  it.each(adversaryNames)('holds against %s', (name) => {
    for (const seed of each) expectClean(seed, [name]);
  });
});

describe('a primary that orders two batches at once', () => {
  it('leaves evidence that convinces anybody', () => {
    let shown = 0;
    for (let seed = 1; seed <= 10; seed++) shown += runSeed(seed, ['equivocator']).evidence;
    expect(shown).toBeGreaterThan(0);
  });
});

describe('the simulation itself', () => {
  it('gives the same run for the same seed', () => {
    const runs = [1, 2].map(() => new Simulation(planFor(7), true).run());
    expect(runs[0]?.trace.length).toBeGreaterThan(100);
    expect(runs[1]).toEqual(runs[0]);
  });

  it('takes a group through every change of its plan', () => {
    const { plan, epochs } = runSeed(2);
    expect(epochs).toBeGreaterThanOrEqual(plan.faults.filter(({ kind }) => kind === 'reconfigure').length);
  });

  it('leaves out signatures once a group without liars is upgraded, and only then', () => {
    const unsigned = (n: number, f: number, upgradesAt: number): number => {
      const result = new Simulation({ ...planFor(7), n, f, upgradesAt, spares: 0, faults: [] }, false).run();
      expect(result.violation).toBeUndefined();
      return result.unsigned;
    };
    expect(unsigned(3, 0, 2)).toBeGreaterThan(0);
    expect([unsigned(3, 0, 1e9), unsigned(4, 1, 0)]).toEqual([0, 0]);
  });

  it('notices when more validators lie than the group was made for', () => {
    // n = 4 bears one liar; with two that vote for anything and tell everybody something else, some seed must break.
    const broken = Array.from({ length: 20 }, (_, index) => {
      const plan = planFor(index + 1, ['twins']);
      const liars = [0, 1, 2].map((replica) => ({ kind: 'adversary', replica, name: 'twins' }) as const);
      const others = plan.faults.filter(({ kind }) => kind !== 'adversary');
      return new Simulation({ ...plan, n: 4, f: 1, faults: [...liars, ...others] }, false).run().violation;
    });
    expect(broken.some((violation) => violation !== undefined)).toBe(true);
  });
});
