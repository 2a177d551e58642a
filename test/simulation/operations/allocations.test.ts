/** Simultaneous allocations in three homes, through crashes, cuts and deploys. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

test.each(seeds(costly(6)))('no lot is awarded twice, and no budget is exceeded: seed %i', async (seed) => {
  const job = { scenario: 'allocations', seed };
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  for (const what of ['sales of the root', 'sales of eu', 'sales of shop', 'awards', 'sales with declines'])
    expect(outcome.counts[what], what).toBeGreaterThan(0);
});
