/** Agents go on from the states that releases of 0.1.0 have left on disk. */
import { expect, it } from 'vitest';
import type { MeshOptions } from '../../../src/index.ts';
import { add, hostCounters } from '../../mesh/counters.ts';
import { addressOf, directory, meet, node } from '../../mesh/mesh-nodes.ts';
import { released } from '../released-mesh.ts';
import { addTally, hostTallies } from '../tallies.ts';

it.each(['bfe389bf', '40d65591'] as const)('the disks of %s show which node stopped last', async (release) => {
  const [early, late] = [{ dataDir: await directory() }, { dataDir: await directory() }];
  let first = hostCounters(await released(early, release));
  expect(await add(first)).toBe(1);
  let last = hostCounters(await released({ ...late, bootstrap: [addressOf(first)] }, release));
  await meet(first, last);
  await last.agents.move('counter/x', { to: last.id });
  await first.stop();
  expect(await add(last)).toBe(2);
  await last.stop();

  first = hostCounters(await node(early));
  await expect(add(first, 500)).rejects.toThrow('until it has heard from');
  last = hostCounters(await node({ ...late, bootstrap: [addressOf(first)] }));
  expect(await add(first)).toBe(3);
});

it.each([
  [{ consistency: 'strong' }, { consistency: 'strong' }],
  [{}, { idleMs: 20 }],
] as const)(
  'an agent of bfe389bf with %o goes on with %o, and the validators keep its state',
  async (before, after) => {
    const options: MeshOptions = { dataDir: await directory(), coordination: { validators: ['self'] } };
    const old = hostTallies(await released(options, 'bfe389bf'), before);
    expect(await addTally(old)).toBe(1);
    await old.stop();
    const upgraded = hostTallies(await node(options), after);
    expect(await addTally(upgraded)).toBe(2);
    await upgraded.stop();
    const again = hostTallies(await node(options), after);
    expect(await addTally(again)).toBe(3);
    expect((await Array.fromAsync(again.agents.saved())).map(({ id }) => id)).toEqual(['tally/x']);
  },
);
