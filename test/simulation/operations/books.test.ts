/** No restart, ban, cleanup, pause, rerun or import loses or doubles a committed message. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

const expected = [
  ...['books', 'access unban', 'agents delete', 'workflows delete', 'workflows rerun'],
  ...['workflows rerun-each', 'workflows cancel-each', 'workflows delete-each', 'agents call-each'],
  ...['pauses that held a run', 'bulk changes that outlived a crash', 'stale imports', 'repairs', 'undeletions'],
];

test.each(seeds(costly(12)))('the books balance under an operator, with seed %i', async (seed) => {
  const job = { scenario: 'books', seed };
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  for (const done of expected) expect(outcome.counts[done], done).toBeGreaterThan(0);
});
