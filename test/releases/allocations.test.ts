/** An allocation goes on during an upgrade from the last release. */
import { expect, test } from 'vitest';
import * as today from '../../src/index.ts';
import { addressOf, directory, node } from '../mesh/mesh-nodes.ts';
import { finishSlow, shareAt, untilSlowAsks, winnersOf, wonBy, workerOf } from './allocation-work.ts';
import { released } from './released-mesh.ts';

test('an allocation moves between hosts of both releases', async () => {
  const validator = await node({ dataDir: await directory(), coordination: { validators: ['self'] } });
  validator.agents.host(workerOf(today));
  const joining = { bootstrap: [addressOf(validator)] };
  const first = await released(joining);
  const { id } = await shareAt(first).start([['picky', 'spare'], ['slow'], ['slow']]);
  await expect.poll(() => wonBy(validator, 'spare')).toEqual([0]);
  await first.stop();

  const second = await node(joining);
  shareAt(second);
  await finishSlow(validator);
  await expect.poll(() => wonBy(validator, 'slow')).toHaveLength(1);
  await untilSlowAsks(validator);
  await second.stop();

  shareAt(await released(joining));
  await finishSlow(validator);
  expect(await winnersOf(validator, id)).toEqual(['spare', 'slow', 'slow']);
  expect([await wonBy(validator, 'spare'), await wonBy(validator, 'slow')]).toEqual([[0], [1, 2]]);
});
