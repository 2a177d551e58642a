/** When a process has ended, others go on with what it did, however long its lease; when it is only cut off, they don't. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../src/testing.ts';
import { seeds } from './seeds.ts';

const leaseMs = 600_000;

async function passed(mesh: SimulatedMesh, isSo: () => Promise<boolean>): Promise<number> {
  const from = mesh.now;
  while (!(await isSo())) {
    if (mesh.now - from > leaseMs) throw new Error(`Not so after ${leaseMs} ms: ${isSo}`);
    await mesh.advance(50);
  }
  return mesh.now - from;
}

test.each(seeds(3))('seed %i: tasks, claims and runs of workflows', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 7, seed, validators: 4 });
  const [first, , , , , dies, heir] = mesh.nodes;
  const tasks = first.coordination.tasks('work');
  await tasks.add({ key: 'a', input: 1 });
  await dies.coordination.tasks('work').take({ leaseMs });
  const taken = heir.coordination.tasks('work').take({ leaseMs, timeoutMs: leaseMs });

  await dies.coordination.claim(['src/**'], { leaseMs, purpose: 'dies' });
  const claimed = heir.coordination.claim(['src/a.ts'], { leaseMs, timeoutMs: leaseMs, purpose: 'lives' });
  // A lock also protects from processes that are only cut off.
  const lock = await dies.coordination.lock('door', { leaseMs });

  const begunAt: string[] = [];
  const define = (node: Mesh): void => {
    node.workflows.define('wait', (flow) => {
      begunAt.push(node.id);
      return flow.event('go');
    });
  };
  define(dies);
  const run = await first.workflows.start('wait');
  await passed(mesh, async () => begunAt.length > 0);
  define(heir);
  await mesh.advance(3_000); // Nodes that have just met don't know each other's connections.

  mesh.crash(dies);
  const isHeirs = async (): Promise<boolean> =>
    (await tasks.get('a'))?.holder?.node === heir.id && (await run.status()).node === heir.id;
  expect(await passed(mesh, isHeirs)).toBeLessThan(3_000);
  expect((await taken)?.key).toBe('a');
  expect((await claimed).held).toBe(true);
  expect((await first.coordination.inspect('door'))?.holders).toMatchObject([{ node: dies.id, token: lock.token }]);
  expect(begunAt).toEqual([dies.id, heir.id]);
});

test('a worker that is cut off has its task until the lease ends', async () => {
  await using mesh = await simulateMesh({ nodes: 6, seed: 1, validators: 4 });
  const [first, , , , , worker] = mesh.nodes;
  const tasks = first.coordination.tasks('work');
  await tasks.add({ key: 'a', input: 1 });
  await worker.coordination.tasks('work').take({ leaseMs: 120_000 });
  mesh.partition([worker]);
  const isBack = async (): Promise<boolean> => (await tasks.get('a'))?.state === 'ready';
  expect(await passed(mesh, isBack)).toBeGreaterThan(80_000);
});

test.each(seeds(3))('seed %i: a process that ends while another one joins', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 3, seed });
  const [first, dies, joins] = mesh.nodes;
  const tasks = first.coordination.tasks('work');
  await mesh.advance(10_000);
  mesh.crash(joins);
  await mesh.advance(40_000); // It is removed, so the others have no connection with it.
  await tasks.add({ key: 'a', input: 1 });
  await dies.coordination.tasks('work').take({ leaseMs });
  const joined = mesh.restart(joins);
  mesh.crash(dies);
  expect(await passed(mesh, async () => (await tasks.get('a'))?.state === 'ready')).toBeLessThan(3_000);
  await joined;
});

test.each(seeds(3))('seed %i: a newcomer lists no agents of a node that others have lost long ago', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 3, seed });
  const [first, silent, late] = mesh.nodes;
  await first.registry.register('here', () => 1);
  await silent.registry.register('gone', () => 1);
  mesh.crash(late);
  mesh.pause(silent);
  await passed(mesh, async () => first.membership.get(silent.id)?.state === 'removed');
  const newcomer = await mesh.restart(late);
  const agents = new Set<string>();
  for (let looks = 0; looks < 100; looks++) {
    for (const { id } of newcomer.registry.query({})) agents.add(id);
    await mesh.advance(50);
  }
  expect([...agents]).toEqual(['here']);
  mesh.resume(silent);
  await passed(mesh, async () => newcomer.registry.lookup('gone') !== undefined);
});

// On one machine, another process restarts the validator at once. No other validator is there to notice the exit.
test.each(seeds(3))('seed %i: a worker that was the only validator', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 2, seed, validators: 1 });
  const [dies, heir] = mesh.nodes;
  const tasks = heir.coordination.tasks('work');
  await tasks.add([
    { key: 'a', input: 1 },
    { key: 'b', input: 2 },
  ]);
  await dies.coordination.tasks('work').take({ leaseMs });
  await dies.coordination.claim(['src/**'], { leaseMs, purpose: 'dies' });
  const lock = await dies.coordination.lock('door', { leaseMs });
  await tasks.take({ leaseMs });
  await mesh.advance(3_000);

  mesh.crash(dies);
  const again = await mesh.restart(dies);
  expect(await passed(mesh, async () => (await tasks.get('a'))?.state === 'ready')).toBeLessThan(3_000);
  expect((await tasks.get('b'))?.holder?.node).toBe(heir.id);
  expect(await heir.coordination.claims()).toEqual([]);
  expect((await heir.coordination.inspect('door'))?.holders).toMatchObject([{ token: lock.token }]);

  // The report does not affect what the new process takes, however early it does so.
  mesh.crash(again);
  const third = await mesh.restart(again);
  await third.coordination.tasks('work').take({ leaseMs });
  await mesh.advance(3_000);
  expect((await tasks.get('a'))?.holder?.node).toBe(third.id);
});
