/** What an operator does to a simulated mesh, and the faults of disks, clocks and links. */
import { expect, test } from 'vitest';
import { defineAgent, type Mesh } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';

const count = (node: Mesh): Promise<number> => node.coordination.counter('n').add(1, { timeoutMs: 60_000 });
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: { sell: ({ state }) => ++state.sold },
});

async function untilSeated(sim: SimulatedMesh, node: Mesh): Promise<void> {
  const present = () => node.coordination.status().present;
  for (let left = 60; left > 0 && !present().includes(node.id); left--) await sim.advance(1_000);
  expect(present()).toContain(node.id);
}

test('added nodes share the data, and may bring a home', async () => {
  await using sim = await simulateMesh({ nodes: 1, validators: 'auto' });
  const [first] = sim.nodes;
  await count(first);
  const added = await Promise.all([sim.add(), sim.add({ home: 'eu' })]);
  expect(sim.nodes.slice(1).map(({ id }) => id)).toEqual(added.map(({ id }) => id));
  expect(await count(added[0])).toBe(2);
  expect(await added[1].agents.host(till).get('eu/1').sell()).toBe(1);
  expect(await added[1].homes.of('till/eu/1')).toBe('eu');
});

test('the data outlives all machines that are replaced in turn', async () => {
  await using sim = await simulateMesh({ nodes: 3, validators: 'auto' });
  await count(sim.nodes[0]);
  for (const node of sim.nodes) {
    const fresh = await sim.replace(node);
    expect(fresh.id).not.toBe(node.id);
    await untilSeated(sim, fresh);
  }
  expect(await count(sim.nodes[0])).toBe(2);
});

test('a cut holds back one direction', async () => {
  await using sim = await simulateMesh({ nodes: 2 });
  const [a, b] = sim.nodes;
  sim.cut([a], [b]);
  await a.registry.register('of-a', async () => 1, {});
  await b.registry.register('of-b', async () => 1, {});
  await sim.advance(200);
  expect(a.registry.lookup('of-b')).toBeDefined();
  expect(b.registry.lookup('of-a')).toBeUndefined();
  sim.heal();
  await sim.advance(200);
  expect(b.registry.lookup('of-a')).toBeDefined();
});

test('a slow disk delays writes, also after a crash', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  sim.slowDisk(sim.nodes[0], 300);
  sim.crash(sim.nodes[0]);
  const node = await sim.restart(sim.nodes[0]);
  const writeMs = async (): Promise<number> => {
    await count(node);
    const began = sim.now;
    await count(node);
    return sim.now - began;
  };
  expect(await writeMs()).toBeGreaterThan(299);
  sim.slowDisk(node, 0);
  expect(await writeMs()).toBeLessThan(10);
});

test('a clock that steps forward ends a long sleep', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [node] = sim.nodes;
  const run = await node.workflows.define('nap', (flow) => flow.sleep(3_600_000)).start();
  await sim.advance(1_000);
  sim.stepClock(node, 3_600_000);
  await run.result();
  expect(sim.now).toBeLessThan(120_000);
});

test.each([0, 7])('a node restarts %i ms before its last boot', async (bootEarlierMs) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const { startedAt } = sim.nodes[0].status();
  await sim.advance(5_000);
  const node = await sim.restart(sim.nodes[0], { bootEarlierMs });
  expect(node.status().startedAt).toBe(startedAt - bootEarlierMs);
});

test.each([1, 'auto'] as const)('a restore takes only its own home back, with validators: %s', async (validators) => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators });
  const [root, eu] = sim.nodes;
  const sell = (node: Mesh) => node.agents.get(till, 'eu/1').sell(undefined, { timeoutMs: 60_000 });
  eu.agents.host(till);
  expect([await count(eu), await sell(eu)]).toEqual([1, 1]);
  const ofRoot = sim.backUp(root);
  const ofEu = sim.backUp(eu);
  expect([await count(eu), await sell(eu)]).toEqual([2, 2]);
  await sim.restore(ofRoot);
  expect([await count(eu), await sell(eu)]).toEqual([2, 3]);
  const [restored] = await sim.restore(ofEu);
  restored.agents.host(till);
  expect([await count(restored), await sell(restored)]).toEqual([3, 2]);
});

test('mistakes are refused', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const added = await sim.add();
  expect(() => sim.slowDisk(added, -1)).toThrow('0 or more');
  expect(() => sim.stepClock(added, Number.NaN)).toThrow('whole milliseconds');
  await expect(sim.restart(added, { bootEarlierMs: -1 })).rejects.toThrow('0 or more');
  expect(() => sim.backUp(added)).toThrow('not a running validator');
  await expect(sim.restore({ home: '' })).rejects.toThrow('not a backup');
  await expect(sim.add({ home: 'eu' })).rejects.toThrow("validators: 'auto'");
  await expect(sim.add({ listen: [] } as never)).rejects.toThrow('listen');
  expect(sim.nodes).toHaveLength(2);
});
