/** A device without a battery clock shows about the same date at each boot. No process may pass for an earlier one. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';

function reboot(sim: SimulatedMesh, node: Mesh, bootEarlierMs = 0): Promise<Mesh> {
  sim.crash(node);
  return sim.restart(node, { bootEarlierMs });
}

test.each([0, 1, 7])('each confirmed write is stored, with boots %i ms earlier', async (earlierMs) => {
  await using sim = await simulateMesh({ nodes: 1 });
  for (let sale = 1; sale <= 4; sale++) {
    const sales = (await reboot(sim, sim.nodes[0], earlierMs)).coordination.map('sales');
    await sales.set(`${sale}`, sale);
    expect(await sales.get(`${sale}`)).toMatchObject({ value: sale });
  }
});
