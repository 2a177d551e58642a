/** Saved states of agents pass between the released commit and this one, in a mesh and on disk. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { AgentContext, createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { add, hostCounters } from '../mesh/counters.ts';
import { addressOf, directory, meet, node, quiet } from '../mesh/mesh-nodes.ts';
import { releasedPackage } from './releases.ts';

let createReleased: typeof createMesh;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  createReleased = (await import(/* @vite-ignore */ entry.href)).createMesh;
}, 900_000);

async function released(options: MeshOptions): Promise<Mesh> {
  const mesh = await createReleased({ mode: 'cluster', logger: quiet, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

it('an agent moves between the versions, and the disks of the release show which node stopped last', async () => {
  const [early, late] = [{ dataDir: await directory() }, { dataDir: await directory() }];
  let first = hostCounters(await released(early));
  expect(await add(first)).toBe(1);
  const present = hostCounters(await node({ bootstrap: [addressOf(first)] }));
  await present.agents.move('counter/x', { to: present.id });
  expect(await add(first)).toBe(2);
  await present.stop();
  expect(await add(first)).toBe(3);

  let last = hostCounters(await released({ ...late, bootstrap: [addressOf(first)] }));
  await meet(first, last);
  await last.agents.move('counter/x', { to: last.id });
  await first.stop();
  expect(await add(last)).toBe(4);
  await last.stop();

  first = hostCounters(await node(early));
  await expect(add(first, 500)).rejects.toThrow('until it has heard from');
  last = hostCounters(await node({ ...late, bootstrap: [addressOf(first)] }));
  expect(await add(first)).toBe(5);
});

type Notes = { set(length: number): Promise<void>; length(): number };

function hostNotes(mesh: Mesh): Mesh {
  mesh.agents.define('notes', ({ state = '', save }: AgentContext<string>) => ({
    set(length: number) {
      state = 'x'.repeat(length);
      return save(state);
    },
    length: () => state.length,
  }));
  return mesh;
}

it('states keep to the limit of the release until its last node has left', async () => {
  const old = hostNotes(await released({}));
  const present = hostNotes(await node({ bootstrap: [addressOf(old)] }));
  const notes = await present.agents.start<Notes>('notes', { id: 'ada' });
  await expect.poll(() => present.agents.plan('notes')[0]?.fitting).toBe(2);
  await present.agents.move('ada', { to: present.id });
  await expect(notes.set(20_000)).rejects.toThrow('earlier release');
  await notes.set(16_000);
  await present.agents.move('ada', { to: old.id });
  expect(await notes.length()).toBe(16_000);
  await old.stop();
  await expect.poll(() => notes.set(20_000)).toBeUndefined();
});

it('a node of the release that joins later starts no agent whose state it cannot find', async () => {
  const present = hostNotes(await node({}));
  const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
  const notesOf = ({ agents }: Mesh, key: string) => agents.get<Notes>('notes', key);
  for (const key of keys) await notesOf(present, key).set(100_000);
  for (const key of keys.slice(1)) await present.agents.stop(`notes/${key}`);
  const old = hostNotes(await released({ bootstrap: [addressOf(present)] }));
  await expect.poll(() => old.agents.plan('notes')[0]?.refusals.map(({ node }) => node)).toEqual([old.id]);
  for (const key of keys) expect(await notesOf(old, key).length()).toBe(100_000);
  await notesOf(old, 'a').set(200_000);
  expect(present.agents.list().map(({ node }) => node)).toEqual(keys.map(() => present.id));
  await present.stop();
  await expect(notesOf(old, 'a').length(undefined, { timeoutMs: 1_000 })).rejects.toThrow('was not ready');
});

function hostTallies(mesh: Mesh, options: { readonly idleMs?: number }): Mesh {
  const tally = ({ state = 0, save }: AgentContext<number>) => ({
    async add() {
      const sum = ++state;
      await save(sum);
      return sum;
    },
  });
  mesh.agents.define('tally', tally, options);
  return mesh;
}

const addTally = ({ agents }: Mesh) => agents.get<{ add(): number }>('tally', 'x').add();
const isAwake = ({ registry }: Mesh) => registry.lookup('tally/x') !== undefined;

it('an agent of the release goes on under a host with idleMs, while the validator is of the release', async () => {
  const validator = await released({ coordination: { validators: ['self'], durable: false } });
  const old = hostTallies(await released({ bootstrap: [addressOf(validator)] }), {});
  expect(await addTally(old)).toBe(1);
  const present = hostTallies(await node({ bootstrap: [addressOf(validator)] }), { idleMs: 20 });
  await expect.poll(() => old.agents.plan('tally')[0]?.fitting).toBe(2);
  expect(await addTally(present)).toBe(2);
  await old.stop();
  expect([await addTally(present), await addTally(validator)]).toEqual([3, 4]);
  expect(await present.call('tally/y', null, { method: 'add' })).toBe(1);
});

it('a caller of the release reaches an agent that has slept, which sleeps again when it has left', async () => {
  const present = hostTallies(await node({ coordination: { validators: ['self'], durable: false } }), { idleMs: 20 });
  expect(await addTally(present)).toBe(1);
  await expect.poll(() => isAwake(present)).toBe(false);
  const old = await released({ bootstrap: [addressOf(present)] });
  await meet(present, old);
  expect([await addTally(old), await addTally(present), await addTally(old)]).toEqual([2, 3, 4]);
  await old.stop();
  await expect.poll(() => isAwake(present)).toBe(false);
  expect(await addTally(present)).toBe(5);
});

it('a strong agent keeps its state through an upgrade, and is fenced from its first save afterwards', async () => {
  const host = (mesh: Mesh): Mesh => {
    const counter = ({ state = 0, save }: AgentContext<number>) => ({
      add: () => save(++state).then(() => state),
    });
    mesh.agents.define('counter', counter, { consistency: 'strong' });
    return mesh;
  };
  const validator = await node({ dataDir: await directory(), coordination: { validators: ['self'] } });
  const old = host(await released({ bootstrap: [addressOf(validator)] }));
  const present = await node({ bootstrap: [addressOf(validator)] });
  await meet(old, present);
  const ada = await present.agents.start<{ add(): number }>('counter', { id: 'ada' });
  const archived = async () => (await Array.fromAsync(present.agents.saved())).map(({ id }) => id);
  expect(await ada.add()).toBe(1);
  host(present);
  for (const [index, { id }] of [present, old, present].entries()) {
    await present.agents.move('ada', { to: id });
    expect(await ada.add()).toBe(index + 2);
  }
  expect(await archived()).toEqual([]);
  await old.stop();
  await expect.poll(() => present.agents.plan('counter')[0]?.fitting).toBe(1);
  expect([await ada.add(), await archived()]).toEqual([5, ['ada']]);
  // The spec has an earlier state now, which a node of the release must not start from.
  const late = host(await released({ bootstrap: [addressOf(validator)] }));
  await expect.poll(() => late.agents.plan('counter')[0]?.refusals.map(({ node }) => node)).toContain(late.id);
  host(validator);
  await expect.poll(() => present.agents.plan('counter')[0]?.fitting).toBe(2);
  await present.stop();
  expect(await late.call('ada', null, { method: 'add' })).toBe(6);
});
