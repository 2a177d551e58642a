import { expect, it } from 'vitest';
import { Tally } from '../../../src/features/selections/node/tally.ts';

it('finds a large group that comes after more groups than it can hold, and accounts for every item', () => {
  const tally = new Tally([['agent']], 8);
  for (let n = 0; n < 200; n++) {
    const run = { id: `run-${n}`, changedAt: n, agent: n >= 100 && n % 2 === 0 ? 'hot' : `cold-${n}` };
    tally.add(run);
  }
  expect(tally.result(1)).toEqual({
    total: 200,
    groups: [{ values: { agent: 'hot' }, count: 50, example: 'run-198', latestAt: 198 }],
    others: 150,
    isExact: false,
  });
});
