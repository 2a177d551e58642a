/** Health names all halted work and no other, in three homes. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { type Job, type Outcome, report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

async function holds(job: Job): Promise<Outcome['counts']> {
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  return outcome.counts;
}

test.each(seeds(costly(3)))('health names each hung handler and vanished worker: seed %i', async (seed) => {
  expect((await holds({ scenario: 'halts', seed }))['halts that health named']).toBe(5);
});

test('health names no work in a healthy week', async () => {
  expect((await holds({ scenario: 'halts-healthy-week', seed: 1 }))['slow handlers']).toBeGreaterThan(40);
});

test('the checker finds health that hides halted work', { tags: ['large'] }, async () => {
  const { violations } = await simulator.run({ scenario: 'halts', seed: 1, hiddenCheck: 'halted' });
  expect(violations).toEqual([expect.stringMatching(/^halted: .*health does not name/)]);
});
