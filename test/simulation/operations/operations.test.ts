/** Whole hosts under an operator. README.md says how to run many seeds, and how to add actions and checks. */
import { afterAll, expect, test } from 'vitest';
import { costly, half, seeds } from '../seeds.ts';
import { scenarios } from './scenarios.ts';
import { type Job, report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

async function holds(job: Job): Promise<void> {
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  // A run in which nothing was acknowledged would show nothing.
  expect(outcome.counts['counter']).toBeGreaterThan(0);
  if (scenarios[job.scenario ?? '']?.largestBytes) expect(outcome.counts['large values read']).toBeGreaterThan(0);
}

test.each(seeds(costly(20), [361, 507, 541]))('seed %i', (seed) => holds({ seed }));

test.each(half(Object.keys(scenarios)).flatMap((scenario) => seeds(costly(2)).map((seed) => ({ scenario, seed }))))(
  '$scenario, seed $seed',
  holds,
);

test('a seed repeats its run, to the last operation', async () => {
  const job = { scenario: 'list-reordered', seed: 1, verbose: true };
  expect(await simulator.run(job)).toEqual(await simulator.run(job));
});
