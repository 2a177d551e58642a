import { describe, expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import { scopeConformance } from '../../contract/suites/coordination-scope.ts';

const robot = { mode: 'hybrid', zone: 'robot-7' } as const;

async function simulated(nodes: SimulationOptions['nodes'], zone: string) {
  const mesh = await simulateMesh({ nodes, seed: 1 });
  const all = mesh.nodes as readonly Mesh[];
  const here = all.filter((node) => node.status().zone === zone);
  const register = async (node: Mesh, agent: string) => {
    await node.registry.register(agent, () => undefined);
    while (!here.every(({ registry }) => registry.lookup(agent) !== undefined)) await mesh.advance(10);
  };
  const [first, ...others] = here.map((node) => ({
    coordination: node.coordination,
    zone,
    register: (agent: string) => register(node, agent),
  }));
  return { nodes: [first, ...others] as [NonNullable<typeof first>], stop: async () => mesh[Symbol.asyncDispose]() };
}

describe('in one process', () =>
  scopeConformance({
    test: it,
    async create() {
      const mesh = await createMesh({ zone: 'shop' });
      const register = (agent: string) => mesh.registry.register(agent, () => undefined);
      return { nodes: [{ coordination: mesh.coordination, zone: 'shop', register }], stop: () => mesh.stop() };
    },
  }));

describe('in a cluster', () => scopeConformance({ test: it, create: () => simulated(4, 'default') }));

describe('in a zone of hybrid nodes', () =>
  scopeConformance({ test: it, create: () => simulated([{}, {}, {}, robot, robot], robot.zone) }));

it('a hybrid node decides for its zone while it is cut off, and is refused at once what is of the whole mesh', async () => {
  await using mesh = await simulateMesh({ nodes: [{}, {}, {}, robot], seed: 1 });
  const [a, , , edge] = mesh.nodes as readonly Mesh[] as readonly [Mesh, Mesh, Mesh, Mesh];
  await mesh.advance(3_000);
  expect(await edge.coordination.counter('builds').add(1)).toBe(1);
  expect(await edge.coordination.counter('builds', { scope: 'zone' }).add(5)).toBe(5);
  mesh.partition([edge]);
  await mesh.advance(20_000);
  expect(await edge.coordination.counter('builds', { scope: 'zone' }).add(5)).toBe(10);
  await using _ = await edge.coordination.lock('gripper', { scope: 'zone' });
  const began = mesh.now;
  await expect(edge.coordination.counter('builds').add(1)).rejects.toMatchObject({ code: 'NO_QUORUM' });
  await expect(edge.coordination.lock('gripper')).rejects.toMatchObject({ code: 'NO_QUORUM' });
  expect(mesh.now - began).toBeLessThan(100);
  const waiting = edge.coordination.lock('gripper', { timeoutMs: 60_000 });
  mesh.heal();
  await (await waiting).release();
  expect(await edge.coordination.counter('builds').add(1)).toBe(2);
  expect(await a.coordination.counter('builds').get()).toBe(2);
});

it('the devices of a zone decide by majority, and what they agreed on outlives each of them', async () => {
  await using mesh = await simulateMesh({ nodes: [{}, robot, robot, robot, robot], seed: 2 });
  const robots = (mesh.nodes as readonly Mesh[]).slice(1);
  const [first, second] = robots as [Mesh, Mesh];
  const runs = (node: Mesh) => node.coordination.counter('runs', { scope: 'zone' });
  await runs(second).add(1);
  mesh.partition(robots);
  while (first.coordination.status().zone?.validators.length !== 3) await mesh.advance(1_000);
  await mesh.advance(10_000); // The new ones get the state.
  const lost = robots.find(({ id }) => first.coordination.status().zone?.validators[0] === id) as Mesh;
  mesh.crash(lost);
  const others = robots.filter((node) => node !== lost);
  expect(await runs(others[0] as Mesh).add(1)).toBe(2);
  const back = await mesh.restart(lost);
  expect(await runs(back).add(1)).toBe(3);
});

it('an agent id that begins with the zone has one owner there, also without a link', async () => {
  await using mesh = await simulateMesh({ nodes: [{}, {}, {}, robot, robot], seed: 1 });
  const [office, , , one, two] = mesh.nodes as readonly Mesh[] as readonly [Mesh, Mesh, Mesh, Mesh, Mesh];
  mesh.partition([one, two]);
  await mesh.advance(10_000);
  const id = 'zone/robot-7/arm';
  const register = (node: Mesh) => node.registry.register(id, () => node.id, {}, { consistency: 'strong' });
  const { record } = await register(one);
  expect(record.strong?.token).toBeGreaterThan(0);
  await expect(register(two)).rejects.toMatchObject({ code: 'ALREADY_REGISTERED' });
  mesh.heal();
  while (office.registry.lookup(id)?.node !== one.id) await mesh.advance(100);
  expect(two.registry.lookup(id)?.strong).toEqual(record.strong);
  await expect(register(office)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await one.coordination.lock('gripper', { scope: 'zone' });
  await expect(office.coordination.lock('zone/robot-7/gripper', { wait: false })).rejects.toMatchObject({
    data: { holder: one.id },
  });
});

it('no member can take the zone of nodes with another mode from them', async () => {
  await using mesh = await simulateMesh({ nodes: [{}, {}, {}, { mode: 'hybrid', zone: 'default' }], seed: 1 });
  const [, , node, edge] = mesh.nodes as readonly Mesh[] as readonly [Mesh, Mesh, Mesh, Mesh];
  await edge.coordination.counter('builds', { scope: 'zone' }).add(1);
  await mesh.advance(5_000);
  expect(await node.coordination.counter('builds', { scope: 'zone' }).add(5)).toBe(5);
  await node.stop();
  const back = await mesh.restart(node);
  expect(await back.coordination.counter('builds', { scope: 'zone' }).add(5)).toBe(10);
});
