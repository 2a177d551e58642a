/** One disk loses blocks, files or folders, or goes back in time, and the hosts return in any order. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { type Job, type Outcome, report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

async function holds(job: Job): Promise<Outcome['counts']> {
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  expect(outcome.counts['ledger']).toBeGreaterThan(0);
  return outcome.counts;
}

const cases = (scenarios: string[], count: number) =>
  scenarios.flatMap((scenario) => seeds(costly(count)).map((seed) => ({ scenario, seed })));

test.each(cases(['log-end-zeroed', 'log-folder-lost', 'older-disk-seen'], 3))(
  'a validator that has forgotten its votes waits for a new seat: $scenario, seed $seed',
  async (job) => {
    const counts = await holds(job);
    expect([counts['forks'], counts['lost in the last moment']]).toEqual([undefined, undefined]);
  },
);

test.each(seeds(costly(6)))('where nobody present can know, the intact host keeps its copy: seed %i', async (seed) => {
  expect((await holds({ scenario: 'older-disk-unseen', seed }))['forks']).toBe(1);
});

test.each(cases(['bad-disk', 'bad-disk-of-four'], 30))(
  'no confirmed write is lost silently: $scenario, seed $seed',
  async (job) => {
    await holds(job);
  },
);
