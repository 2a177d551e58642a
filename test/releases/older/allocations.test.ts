/** Allocations go on across an upgrade from 0.4.0. */
import { expect, test } from 'vitest';
import * as today from '../../../src/index.ts';
import { directory, node } from '../../mesh/mesh-nodes.ts';
import { entryOf, finishSlow, shareAt, winnersOf, wonBy, workerOf } from '../allocation-work.ts';
import { released } from '../released-mesh.ts';

const old = await entryOf('da49738e');

test('an allocation that 0.4.0 has left in its second pass is finished', async () => {
  const options = { dataDir: await directory(), coordination: { validators: ['self' as const] } };
  const before = await released(options, 'da49738e');
  before.agents.host(workerOf(old));
  // The first decline comes while others work, and a second batch follows it.
  const lots = [['picky', 'slow'], ['picky', 'spare'], ['slow'], ...Array<string[]>(20).fill(['quick'])];
  const { id } = await shareAt(before).start(lots);
  await finishSlow(before);
  await expect.poll(() => before.agents.get(workerOf(old), 'spare').won()).toEqual([1]);
  await before.stop();

  const after = await node(options);
  after.agents.host(workerOf(today));
  shareAt(after);
  await finishSlow(after);
  expect(await winnersOf(after, id)).toEqual(lots.map((lot) => lot.at(-1)));
  expect([await wonBy(after, 'slow'), await wonBy(after, 'spare')]).toEqual([[2, 0], [1]]);
  expect(await wonBy(after, 'quick')).toHaveLength(20);
});
