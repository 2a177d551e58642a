/** Durable messages between three homes, through crashes, full quotas, deploys, absences of 60 days and restores. */
import { afterAll, describe, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());

describe.each([
  ['payments', 'money is conserved, and order is kept'],
  ['payments-after-a-restore', 'money is conserved, or health names the gap'],
])('%s: %s', (scenario) => {
  test.each(seeds(costly(12)))('seed %i', async (seed) => {
    const job = { scenario, seed };
    const outcome = await simulator.run(job);
    if (outcome.violations.length > 0) expect.fail(report(job, outcome));
    for (const home of ['the root', 'eu', 'shop']) expect(outcome.counts[`payments from ${home}`]).toBeGreaterThan(0);
  });
});
