/** Several groups under an operator, while one is added and the root is restored. */
import { afterAll, expect, test } from 'vitest';
import { costly, seeds } from '../seeds.ts';
import { type Job, report, Simulator } from './simulator.ts';

const simulator = new Simulator();
afterAll(() => simulator[Symbol.asyncDispose]());
const hardest = 'root-restored-while-a-home-is-down';

async function holds(job: Job): Promise<void> {
  const outcome = await simulator.run(job);
  if (outcome.violations.length > 0) expect.fail(report(job, outcome));
  expect(outcome.counts['calls accepted in eu']).toBeGreaterThan(0);
}

test.each(seeds(costly(12)))('no agent has two homes, and no accepted call is lost: seed %i', (seed) =>
  holds({ scenario: 'homes', seed }),
);

test.each(seeds(costly(3)))('nor if a home is down when the root is back: seed %i', (seed) =>
  holds({ scenario: hardest, seed }),
);

test.each(['home-founded-anew', 'homes-before-the-upgrade'])('%s', (scenario) => holds({ scenario, seed: 1 }));

test('the checker finds a root that does not rebuild its pins', { tags: ['large'] }, async () => {
  await using faulty = new Simulator();
  for (const seed of [1, 2, 3]) {
    const { violations } = await faulty.run({ scenario: hardest, seed, skipsRebuild: true });
    expect(violations).toContainEqual(expect.stringMatching(/^homes: .* has two homes/));
  }
});
