/** A device without a battery clock shows about the same date at each boot. No process may pass for an earlier one. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';

function reboot(sim: SimulatedMesh, node: Mesh, bootEarlierMs = 0): Promise<Mesh> {
  sim.crash(node);
  return sim.restart(node, { bootEarlierMs });
}

test.each([0, 7])('each confirmed write is stored, with boots %i ms earlier', async (earlierMs) => {
  await using sim = await simulateMesh({ nodes: 1 });
  for (let sale = 1; sale <= 4; sale++) {
    const sales = (await reboot(sim, sim.nodes[0], earlierMs)).coordination.map('sales');
    await sales.set(`${sale}`, sale);
    expect(await sales.get(`${sale}`)).toMatchObject({ value: sale });
  }
});

test('the only validator frees the claims of its former process', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  await sim.nodes[0].coordination.claim(['a.txt'], { purpose: 'edit', leaseMs: 60_000 });
  const node = await reboot(sim, sim.nodes[0]);
  await sim.advance(2_000);
  expect(await node.coordination.claims()).toEqual([]);
});

test('an accusation against the former process does not apply to the new one', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [peer, device] = sim.nodes;
  sim.crash(device);
  await sim.advance(10_000);
  const accused = peer.membership.get(device.id);
  expect(accused?.state).toBe('unreachable');
  const node = await sim.restart(device, { bootEarlierMs: 0 });
  await sim.advance(2_000);
  const returned = peer.membership.get(node.id);
  expect(returned?.state).toBe('alive');
  // One more would mean that it had to refute the accusation.
  expect(returned?.incarnation).toBeGreaterThan(accused!.incarnation + 1);
});

test('an agreed value stays, though its date now lies ahead', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const modeOn = (node: Mesh) =>
    node.variables.choice('mode', { choices: ['on', 'off'], default: 'on', sync: 'strong' });
  await sim.advance(120_000);
  await modeOn(sim.nodes[0]).set('off');
  const mode = modeOn(await reboot(sim, sim.nodes[0]));
  expect(await mode.get()).toBe('off');
  await expect(mode.set('on', { ifVersion: 0 })).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('the first incident of a monitor has a new id after each boot', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const incidents = new Set<string>();
  for (let boot = 0; boot < 2; boot++) {
    const { infrastructure } = await reboot(sim, sim.nodes[0]);
    const monitor = infrastructure.monitor({
      id: 'oven',
      metric: 'heat',
      aggregation: 'sum',
      thresholds: { warning: 1 },
    });
    monitor.onAlert(({ incident }) => incidents.add(incident));
    monitor.record(2);
    await sim.advance(10_000);
  }
  expect(incidents.size).toBe(2);
});
