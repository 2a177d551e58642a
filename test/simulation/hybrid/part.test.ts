import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { connectTimeoutMs } from '../../../src/p2p/network.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

const device = { mode: 'hybrid', zone: 'shop', replicate: 'zone' } as const;
const elsewhere = { ...device, zone: 'depot' };
const whole = (count: number) => Array.from({ length: count }, () => ({}));

async function until(mesh: SimulatedMesh, isSo: () => boolean | Promise<boolean>, withinMs = 60_000): Promise<void> {
  const began = mesh.now;
  while (!(await isSo())) {
    if (mesh.now - began > withinMs) throw new Error(`Not so after ${withinMs} ms: ${isSo}`);
    await mesh.advance(10);
  }
}

const register = (node: Mesh, id: string, capabilities: string[] = []) =>
  node.registry.register(id, () => id, { capabilities });
const sees = (node: Mesh, ...ids: string[]): boolean => ids.every((id) => node.registry.lookup(id) !== undefined);

it('holds the agents of its zone, and finds others by asking', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [...whole(8), device, device], seed: 1 });
  const nodes = mesh.nodes as readonly Mesh[];
  const [first, second] = nodes as [Mesh, Mesh];
  const [a, b] = nodes.slice(-2) as [Mesh, Mesh];
  for (const [index, node] of nodes.entries()) await register(node, `agent-${index}`, [index < 8 ? 'far' : 'near']);
  await until(mesh, () => sees(a, 'agent-9') && sees(b, 'agent-8') && first.registry.count() === 10);
  expect(a.registry.count()).toBe(2);
  expect(a.registry.lookup('agent-1')).toBeUndefined();
  expect(await a.call('agent-1', null)).toBe('agent-1');
  expect(a.registry.lookup('agent-1')?.node).toBe(second.id);
  expect(await b.call({ capabilities: 'far' }, null)).toMatch(/^agent-[0-7]$/);
  expect((await b.registry.find('agent-5'))?.id).toBe('agent-5');
  expect(await Array.fromAsync(b.stream('agent-6', null))).toEqual(['agent-6']);
  expect(await first.call('agent-8', null)).toBe('agent-8');
  await expect(a.call('nobody', null)).rejects.toMatchObject({ code: 'REJECTED', data: { reason: 'no-such-agent' } });
  await expect(a.call({ capabilities: 'none' }, null)).rejects.toMatchObject({ code: 'NO_MATCH' });
});

it('says what it cannot do', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [{}, device], seed: 1 });
  const edge = mesh.nodes[1] as Mesh;
  const refused = { code: 'NOT_PERMITTED' };
  expect(() => edge.callAll({ capabilities: 'x' }, null)).toThrow(expect.objectContaining(refused));
  await expect(edge.castAll({ capabilities: 'x' }, null)).rejects.toMatchObject(refused);
  expect(edge.callAll({ capabilities: 'x' }, null, { resolve: { scope: 'zone' } }).agents).toEqual([]);
  expect(() => edge.agents.define('kind', () => () => 1)).toThrow(expect.objectContaining(refused));
  await expect(edge.agents.start('kind')).rejects.toMatchObject(refused);
  await expect(edge.agents.pause({ kind: 'kind' })).rejects.toMatchObject(refused);
  mesh.partition([edge]);
  await until(mesh, () => edge.status().peers.length === 0);
  await expect(edge.call('far', null)).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
});

it('devices of a zone that is cut off go on with each other, and are back with all they did', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [...whole(6), device, device, device], seed: 2 });
  const nodes = mesh.nodes as readonly Mesh[];
  const devices = nodes.slice(-3) as [Mesh, Mesh, Mesh];
  const [office] = nodes as [Mesh];
  const former = await register(devices[0], 'former');
  await until(mesh, () => sees(office, 'former'));
  mesh.partition(devices);
  await mesh.advance(60_000);
  for (const [index, node] of devices.entries()) await register(node, `device-${index}`);
  await register(office, 'office');
  await until(mesh, () => devices.every((node) => sees(node, 'device-0', 'device-1', 'device-2')));
  await former.unregister();
  await until(mesh, () => devices.every((node) => !sees(node, 'former')));
  expect(await devices[0].call('device-2', null)).toBe('device-2');
  await mesh.advance(300_000);
  mesh.heal();
  const healedAt = mesh.now;
  const isBack = (node: Mesh) =>
    sees(node, 'device-0', 'device-1', 'device-2') && node.status().members.alive === 9 && !sees(node, 'former');
  await until(mesh, () => nodes.every(isBack));
  expect(mesh.now - healedAt).toBeLessThan(5_000);
  await mesh.advance(connectTimeoutMs); // A call would share the fate of a dial that began during the partition.
  expect(await devices[1].call('office', null)).toBe('office');
});

it('news passes through few nodes that hold everything, among many that do not', { tags: ['large'] }, async () => {
  const nodes = [...whole(3), ...Array.from({ length: 24 }, (_, index) => ({ ...device, zone: `shop-${index % 8}` }))];
  await using mesh: SimulatedMesh = await simulateMesh({ nodes, seed: 3 });
  const all = mesh.nodes as readonly Mesh[];
  for (const [index, node] of all.entries()) await register(node, `agent-${index}`);
  await until(mesh, () => all.slice(0, 3).every(({ registry }) => registry.count() === 27));
  await until(mesh, () => all.slice(3).every(({ registry }) => registry.count() === 3));
  mesh.crash(all[1] as Mesh);
  const left = all.filter((node) => node !== all[1]);
  await until(mesh, () => left.every((node) => node.status().members.alive === 26));
  expect(await (all[10] as Mesh).call('agent-5', null)).toBe('agent-5');
  expect(await (all[10] as Mesh).call('agent-2', null)).toBe('agent-2');
});

it('learns that another node had its id first', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [...whole(3), device, elsewhere], seed: 4 });
  const [office, , , edge, far] = mesh.nodes as readonly Mesh[] as readonly [Mesh, Mesh, Mesh, Mesh, Mesh];
  await register(far, 'till');
  await until(mesh, () => sees(office, 'till'));
  const lost: unknown[] = [];
  (await register(edge, 'till')).onLost(({ reason, winner }) => lost.push([reason, winner?.node]));
  await until(mesh, () => lost.length > 0);
  expect(lost).toEqual([['conflict', far.id]]);
});

it('shares variables of the whole mesh once it has defined one', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [...whole(4), device], seed: 5 });
  const nodes = mesh.nodes as readonly Mesh[];
  const variables = nodes.map((node, index) => {
    const speed = node.variables.float('speed', { min: 0, max: 100, default: 0, resolve: 'max' });
    speed.set(index === 2 ? 70 : index);
    return speed;
  });
  await until(mesh, () => variables.every(({ value }) => value === 70));
});

it('leaves it to nodes that know all agents to tell them of a variable', async () => {
  await using mesh: SimulatedMesh = await simulateMesh({ nodes: [...whole(2), device], seed: 6 });
  const [office, far, edge] = mesh.nodes as readonly Mesh[] as readonly [Mesh, Mesh, Mesh];
  const told = new Set<string>();
  const ids = Array.from({ length: 12 }, (_, index) => `listener-${index}`);
  for (const id of ids) await far.registry.register(id, { variableChanged: () => void told.add(id) });
  await until(mesh, () => sees(office, ...ids));
  const [speed] = [office, edge].map((node) =>
    node.variables.float('speed', { min: 0, max: 100, default: 0, affects: ids }),
  );
  await mesh.advance(1_000);
  speed?.set(5);
  await until(mesh, () => told.size === ids.length);
});
