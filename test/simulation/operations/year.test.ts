/** A year of operations, and that its checkers can fail. README.md says how to run more seeds. */
import { afterAll, expect, test } from 'vitest';
import { type Job, type Outcome, report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());
const large = { tags: ['large'], timeout: 1_800_000 };
/** It draws the fewest hosts. */
const seed = 9;

async function holds(job: Job): Promise<Outcome['counts']> {
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  return outcome.counts;
}

test('the contract holds while a host is repaired, and health warns meanwhile', async () => {
  const counts = await holds({ scenario: 'year-repair', seed });
  expect(counts['seconds with a warning of the margin']).toBeGreaterThan(0);
});

test('a whole year', large, async () => {
  const counts = await holds({ scenario: 'year', seed });
  for (const placement of ['rooted', 'zoned', 'spread']) {
    expect(counts[`clauses kept by ${placement} agents`]).toBeGreaterThan(20);
  }
  expect(counts['runs that health named']).toBe(1);
  expect(counts['model calls']).toBeGreaterThan(0);
});

test('the checker finds health that hides a lost margin', large, async () => {
  const { violations } = await simulator.run({ scenario: 'year-repair', seed, hiddenCheck: 'margin' });
  expect(violations).toEqual([expect.stringMatching(/^margin: .* 2 of 3 validators work/)]);
});

test('the checker finds health that hides unfinished work', large, async () => {
  const { violations } = await simulator.run({ scenario: 'year-missing-code', seed, hiddenCheck: 'runs' });
  expect(violations).toEqual([expect.stringMatching(/^progress: 'report' does not finish/)]);
});
