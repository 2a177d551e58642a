/** What slow disks do to the traffic and the callers of three validators. */
import { expect, test, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { SimulatedChannel } from '../../../src/p2p/simulated/channel.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { skipRunChecks } from '../../checked-runs.ts';

const counter = defineAgent({
  name: 'counter',
  state: { count: 0 },
  actions: { add: ({ state }) => (state.count += 1) },
});

const callers = 12;

async function callFrom(nodes: readonly Mesh[], callsEach: number): Promise<void> {
  const calling = Array.from({ length: callers }, async (_, caller) => {
    const agent = (nodes[caller % nodes.length] as Mesh).agents.get(counter, `${caller}`);
    for (let call = 0; call < callsEach; call++) await agent.add();
  });
  await Promise.all(calling);
}

test('validators with slow disks send little more than quick ones', async () => {
  skipRunChecks();
  await using mesh = await simulateMesh({ nodes: 3, validators: 3, latency: 0.5, seed: 1 });
  for (const node of mesh.nodes) node.agents.host(counter);
  await mesh.advance(5_000);
  const bytesWith = async (syncMs: number): Promise<number> => {
    for (const node of mesh.nodes) mesh.slowDisk(node, syncMs);
    await callFrom(mesh.nodes, 5); // The validators learn their pace.
    using sends = vi.spyOn(SimulatedChannel.prototype, 'send');
    await callFrom(mesh.nodes, 22); // That includes one checkpoint.
    return sends.mock.calls.reduce((sum, [frame]) => sum + frame.length, 0);
  };
  const quick = await bytesWith(2);
  expect((await bytesWith(100)) / quick).toBeLessThan(1.3);
});

test('the callers beside a backup do not wait for its slow disk', async () => {
  await using mesh = await simulateMesh({ nodes: 3, validators: 3, latency: 0.5, seed: 1 });
  await mesh.advance(5_000);
  const validators = await mesh.nodes[0].coordination.validators.health();
  const backup = mesh.nodes.find(({ id }) => validators.some((one) => one.id === id && !one.primary)) as Mesh;
  const total = backup.coordination.counter('total');
  await total.add(1);
  mesh.slowDisk(backup, 100);
  const began = mesh.now;
  for (let call = 0; call < 20; call++) await total.add(1);
  expect(mesh.now - began).toBeLessThan(50);
});
