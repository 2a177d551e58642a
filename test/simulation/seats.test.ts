/** The seats of whole nodes under stops, replacements and slowness, in virtual time. */
import { describe, expect, test } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { status } from '../../src/control/operations/status.ts';
import { defineAgent, type Mesh } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';
import { costly, half, seeds } from './seeds.ts';

const statusOf = (node: Mesh) => node.coordination.status().zone ?? node.coordination.status();
const isSeated = (node: Mesh): boolean => statusOf(node).present.includes(node.id);
const checksOf = (node: Mesh): string[] => node.health().findings.map(({ check }) => check);
const primaryAmong = (nodes: readonly Mesh[]): Mesh =>
  nodes.find((node) => isSeated(node) && statusOf(node).replica?.primary === node.id)!;
const write = (node: Mesh) =>
  node.coordination.map('m', { scope: node.coordination.status().zone ? 'zone' : 'cluster' }).set('k', 1);

async function until(sim: SimulatedMesh, isDone: () => boolean): Promise<void> {
  for (const end = sim.now + 60_000; !isDone(); await sim.advance(50)) expect(sim.now).toBeLessThan(end);
}

/** Writes for a time, and returns the longest wait. */
async function longestWait(sim: SimulatedMesh, node: Mesh, forMs: number): Promise<number> {
  let longest = 0;
  for (const end = sim.now + forMs; sim.now < end; await sim.advance(200)) {
    const began = sim.now;
    await write(node);
    longest = Math.max(longest, sim.now - began);
  }
  return longest;
}

describe.each([
  { group: 'the root', home: undefined, full: 4 },
  { group: 'a home', home: 'shard', full: 3 },
])('in $group', ({ home, full }) => {
  const members = (sim: SimulatedMesh): Mesh[] => sim.nodes.slice(home ? 1 : 0);
  async function started(count: number, seed = 1): Promise<SimulatedMesh> {
    const nodes = home ? [{}, ...Array.from({ length: count }, () => ({ home }))] : count;
    const sim = await simulateMesh({ nodes, validators: 'auto', seed });
    await until(sim, () => members(sim).every((node) => statusOf(node).present.length === Math.min(count, full)));
    await write(members(sim)[0]!);
    return sim;
  }
  async function deploy(sim: SimulatedMesh): Promise<void> {
    for (const node of members(sim)) {
      await node.stop();
      const other = members(sim).find((one) => one !== node)!;
      expect(await longestWait(sim, other, 3_000)).toBeLessThan(1_000);
      const next = await sim.restart(node);
      await until(sim, () => next.health().ready);
      await sim.advance(1_000);
    }
  }

  test.each([1, 3])('three machines survive a crash as soon as %i others have stopped', async (count) => {
    await using sim = await started(3 + count);
    const leaving = members(sim).filter(isSeated).slice(0, count);
    const rest = members(sim).filter((node) => !leaving.includes(node));
    await Promise.all(leaving.map((node) => node.stop()));
    expect(statusOf(rest[1]!).validators.toSorted()).toEqual(rest.map(({ id }) => id).sort());
    sim.crash(rest[0]!);
    expect(await longestWait(sim, rest[1]!, 1)).toBeLessThan(2_000);
  });

  test.each(seeds(costly(12)))('any four of seven may stop at any moments: seed %i', async (seed) => {
    const rng = seededRng(seed);
    await using sim = await started(7, seed);
    for (const node of members(sim).filter((one) => isSeated(one) && rng.below(2) === 0)) {
      sim.crash(node);
      await sim.restart(node);
      await sim.advance(2_000);
    }
    const rest = members(sim);
    const leaving = Array.from({ length: 4 }, () => rest.splice(rng.below(rest.length - 2), 1)[0]!);
    const withinMs = [5, 1_500, 3_000][seed % 3]!;
    const stops = leaving.map((node) => sim.advance(rng.below(withinMs)).then(() => node.stop()));
    const [longest] = await Promise.all([longestWait(sim, rest[0]!, 6_000), ...stops]);
    expect(longest).toBeLessThan(3_000);
    await write(rest[1]!);
    await until(sim, () => rest.every((node) => isSeated(node) && statusOf(node).validators.length === 3));
  });

  test('further deploys change no seat, and a machine that stays away loses its own', async () => {
    await using sim = await started(4);
    await deploy(sim);
    await deploy(sim);
    await sim.advance(15_000);
    const { epoch } = statusOf(members(sim).find(isSeated)!);
    await deploy(sim);
    const [leaving, other] = members(sim).filter(isSeated) as [Mesh, Mesh];
    expect(statusOf(other).epoch).toBe(epoch);
    await leaving.stop();
    await sim.advance(15_000);
    expect(statusOf(other).validators).not.toContain(leaving.id);
    expect(statusOf(other).present).toHaveLength(3);
  });

  test('a primary that hangs just after a deploy is replaced within seconds', async () => {
    await using sim = await started(3);
    await deploy(sim);
    await deploy(sim);
    const primary = primaryAmong(members(sim));
    sim.pause(primary);
    expect(await longestWait(sim, members(sim).find((node) => node !== primary)!, 1)).toBeLessThan(3_000);
  });

  test('a replacement is ready only with a seat, also under a new name and before the loss is noticed', async () => {
    await using sim = await started(3);
    const [lost, second, third] = members(sim) as [Mesh, Mesh, Mesh];
    sim.pause(lost);
    const added = await sim.add(home ? { home } : {});
    await until(sim, () => added.health().ready);
    expect(isSeated(added)).toBe(true);
    const replaced = await sim.replace(second);
    await until(sim, () => replaced.health().ready);
    expect(isSeated(replaced)).toBe(true);
    await write(third);
  });

  test('health warns for as long as one more failure would stop the group', async () => {
    await using sim = await started(3);
    const [first, , third] = members(sim) as [Mesh, Mesh, Mesh];
    const watchers = [first, sim.nodes[0]!];
    expect(watchers.flatMap(checksOf)).toEqual([]);
    sim.crash(third);
    await sim.advance(6_000);
    expect(watchers.flatMap(checksOf)).toEqual(home ? ['home margin', 'homes'] : ['margin', 'margin']);
    expect(first.health().ready).toBe(true);
    await sim.restart(third);
    await until(sim, () => watchers.flatMap(checksOf).length === 0);
  });

  test('validators that all stop order the last commands of the slowest', async () => {
    await using sim = await started(3);
    const [slowest] = members(sim) as [Mesh];
    const begun = Promise.withResolvers<void>();
    let isStored = false;
    const work = async (): Promise<void> => {
      begun.resolve();
      await sim.advance(3_000);
      await write(slowest);
      isStored = true;
    };
    const kind = defineAgent({ name: 'job', state: {}, actions: { run: ({ flow }) => flow.step('work', work) } });
    const call = Promise.allSettled([slowest.agents.host(kind).get('a').run()]);
    await begun.promise;
    await Promise.all([call, ...members(sim).map((node) => node.stop())]);
    expect(isStored).toBe(true);
  });
});

test('a home that an operator has scaled down goes on alone, and says so', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'a' }, { home: 'a' }, { home: 'a' }], seed: 1 });
  const [office, last, second, third] = sim.nodes;
  await until(sim, () => statusOf(last).present.length === 3);
  await third.stop();
  await last.homes.at('a').validators.remove(third.id);
  await until(sim, () => statusOf(last).validators.length === 2);
  await second.stop();
  await write(last);
  await sim.advance(6_000);
  for (const node of [office, last]) expect(node.health().findings[0]?.found).toContain('have shrunk to node-2');
});

test.each([{ home: 'a' }, { mode: 'hybrid', zone: 'a' }] as const)(
  '%o keeps three seats through stops',
  async (member) => {
    await using sim = await simulateMesh({ nodes: [{}, member, member, member], validators: 'auto', seed: 1 });
    const [office, ...members] = sim.nodes;
    await until(sim, () => members.every((node) => statusOf(node).present.length === 3));
    await sim.advance(10_000);
    expect(sim.nodes.flatMap(checksOf)).toEqual([]);
    expect(statusOf(office).validators).toEqual([office.id]);
    for (const node of members) await node.stop();
    const [first] = await Promise.all(members.slice(0, 2).map((node) => sim.restart(node)));
    await write(first!);
  },
);

describe('machines that come and go', () => {
  /** Members of a home join through the one address of the server. */
  async function joined(places: readonly { home?: string }[]) {
    const nodes = [{}, ...places];
    const sim = await simulateMesh({ nodes, validators: 'auto', seed: 1 });
    await until(sim, () => statusOf(sim.nodes[0]!).present.length === 3);
    return sim;
  }
  async function absence(sim: SimulatedMesh, ms: number): Promise<void> {
    const away = sim.nodes.slice(1);
    for (const node of away) sim.crash(node);
    await sim.advance(ms);
    for (const node of away) await sim.restart(node);
    await sim.advance(15_000);
  }
  const laptops = [{ home: 'a' }, { home: 'b' }];
  const warningOf = (node: Mesh) => node.health().findings.find(({ check }) => check === 'seats')?.found;

  test('are named once they hold the quorum, and reboots do not count', async () => {
    await using sim = await joined(laptops);
    await absence(sim, 120_000);
    expect(sim.nodes.flatMap(checksOf)).toEqual([]);
    await absence(sim, 630_000);
    for (const node of sim.nodes) expect(warningOf(node)).toMatch(/come and go hold the quorum.*: node-2, node-3$/);
  });

  test('get no seat, and health says that one disk holds everything', async () => {
    await using sim = await simulateMesh({ nodes: [{}, { home: 'a' }], validators: 'auto', seed: 1 });
    await sim.advance(15_000);
    await absence(sim, 630_000);
    await sim.add({ home: 'b' });
    await sim.advance(30_000);
    expect(statusOf(sim.nodes[0]).validators).toHaveLength(1);
    expect(warningOf(sim.nodes[0])).toMatch(/one disk holds everything.*: node-2$/);
  });

  test('leave a server in peace that follows the advice', async () => {
    await using sim = await joined(laptops);
    for (const node of sim.nodes) {
      await sim.restart(node, { coordination: { promoteUpTo: 1 } });
      await sim.advance(3_000);
    }
    const [server, ...others] = sim.nodes as [Mesh, ...Mesh[]];
    for (const { id } of others) {
      await server.coordination.validators.remove(id);
      await until(sim, () => !statusOf(server).validators.includes(id));
    }
    await sim.advance(30_000);
    expect(sim.nodes.flatMap(checksOf)).toEqual([]);
    for (const node of others) sim.crash(node);
    expect(await longestWait(sim, server, 1)).toBeLessThan(1_000);
  });
});

test('the quorum of the root stays out of a shard, also across a restart of its server', async () => {
  const shard = { home: 'a' };
  await using sim = await simulateMesh({ nodes: [{}, shard, shard, shard], validators: 'auto', seed: 1 });
  await sim.advance(20_000);
  await sim.nodes[0].stop();
  await sim.advance(20_000);
  const server = await sim.restart(sim.nodes[0]);
  await sim.advance(45_000);
  for (const node of sim.nodes.slice(1)) sim.crash(node);
  expect(await longestWait(sim, server, 1)).toBeLessThan(1_000);
});

test('status says that four machines in three zones tolerate no lying validator', async () => {
  await using sim = await simulateMesh({ nodes: [...'xyzx'].map((zone) => ({ zone })), validators: 'auto', seed: 1 });
  await until(sim, () => sim.nodes.every((node) => statusOf(node).forgoesFourthSeat));
  const mesh = sim.nodes[0]!;
  const shown = status.text?.(
    { ...mesh.status(), health: mesh.health(), validators: null } as never,
    {} as never,
    {} as never,
  );
  expect(shown).toContain('3 validators tolerate no lying one (f = 0)');
});

test('coordination.f gets four seats in three zones, and keeps them', async () => {
  const nodes = [...'xyzx'].map((zone) => ({ zone, coordination: { f: 1 } }));
  await using sim = await simulateMesh({ nodes, validators: 'auto', seed: 1 });
  await until(sim, () => sim.nodes.every(isSeated));
  await sim.nodes[3]!.stop();
  await sim.advance(20_000);
  expect(statusOf(sim.nodes[0]!)).toMatchObject({ f: 1, quorum: 3 });
});

describe.each(half([{ count: 3 }, { count: 4 }]))('of $count validators', ({ count }) => {
  const viewOf = (node: Mesh) => statusOf(node).replica?.view;

  test.each([150, 1_000])('a primary whose disk takes %i ms gives way', async (writeMs) => {
    await using sim = await simulateMesh({ nodes: count, seed: 1 });
    const slow = primaryAmong(sim.nodes);
    const other = sim.nodes.find((node) => node !== slow)!;
    await longestWait(sim, other, 2_000);
    sim.slowDisk(slow, writeMs);
    expect(await longestWait(sim, other, 10_000)).toBeLessThan(4_000);
    expect(viewOf(other)).toBe(1);
    expect(await longestWait(sim, other, 2_000)).toBeLessThan(50);
  });

  test('a primary behind a slow link gives way', async () => {
    const views = [];
    for (let far = 0; far < count; far++) {
      const nodes = Array.from({ length: count }, (_, index) => ({ zone: index === far ? 'far' : 'near' }));
      await using sim = await simulateMesh({ nodes, zoneLatency: 150, seed: 1 });
      const near = sim.nodes[(far + 1) % count]!;
      await longestWait(sim, near, 10_000);
      expect(await longestWait(sim, near, 2_000)).toBeLessThan(50);
      views.push(viewOf(near));
    }
    expect(views.filter((view) => view !== 0)).toEqual([1]);
  });

  test.each(['disks', 'links'])('the primary stays if all %s are slow', async (what) => {
    await using sim = await simulateMesh({ nodes: count, latency: what === 'links' ? 300 : 1, seed: 1 });
    if (what === 'disks') for (const node of sim.nodes) sim.slowDisk(node, 200);
    // The first write also waits for connections, before the group has measured its pace.
    await write(sim.nodes[0]!);
    const view = viewOf(sim.nodes[0]!);
    await Promise.all(sim.nodes.map((node) => longestWait(sim, node, 90_000)));
    expect(viewOf(sim.nodes[0]!)).toBe(view);
  });
});
