/** No restart, ban, cleanup or rerun loses or doubles a committed message. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

test.each(seeds(costly(12)))('the books balance under an operator, with seed %i', async (seed) => {
  const job = { scenario: 'books', seed };
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  for (const done of ['books', 'access unban', 'agents delete', 'workflows delete', 'workflows rerun'])
    expect(outcome.counts[done], done).toBeGreaterThan(0);
});
