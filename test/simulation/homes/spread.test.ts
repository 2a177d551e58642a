/** The keys of a spread kind go to the homes of its hosts, and stay there. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const counter = <Home extends 'byKey' | 'spread' | undefined>(home: Home) =>
  defineAgent({
    name: 'chat',
    ...(home && { home }),
    state: { count: 0 },
    actions: { add: ({ state }) => ++state.count },
    queries: { count: ({ state }) => state.count },
  });
const chat = counter('spread');
const keys = (count: number, prefix = 'k'): string[] => Array.from({ length: count }, (_, at) => `${prefix}${at}`);
const add = (mesh: Mesh, all: readonly string[]) => Promise.all(all.map((key) => mesh.agents.get(chat, key).add()));
const homesOf = (mesh: Mesh, all: readonly string[]) => Promise.all(all.map((key) => mesh.homes.of(`chat/${key}`)));

it('sends new keys to a home that is added, and leaves the old ones where they are', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, { home: 'us' }], validators: 1 });
  const [office, eu, us] = sim.nodes;
  eu.agents.host(chat);
  const [old, later] = [keys(8), keys(12, 'later')];
  await add(office, old);
  us.agents.host(chat);
  await sim.advance(60_000);
  expect(await add(us, old)).toEqual(old.map(() => 2));
  await add(office, later);
  expect(new Set(await homesOf(us, old))).toEqual(new Set(['eu']));
  expect(new Set(await homesOf(eu, later))).toEqual(new Set(['eu', 'us']));
});

async function twoShards() {
  const sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, { home: 'us' }, {}], validators: 1 });
  const [root, eu, us, caller] = sim.nodes;
  for (const host of [eu, us]) host.agents.host(chat);
  await sim.advance(5_000);
  return { sim, root, eu, us, caller, [Symbol.asyncDispose]: () => sim.stop() };
}

it('reaches existing agents without the root, also from a node that has never asked for them', async () => {
  await using rig = await twoShards();
  const { sim, root, eu, caller } = rig;
  await add(eu, keys(6));
  await sim.advance(60_000);
  sim.crash(root);
  await sim.advance(10_000);
  expect(await add(caller, keys(6))).toEqual(keys(6).map(() => 2));
  await expect(caller.agents.get(chat, 'new').add(undefined, { timeoutMs: 15_000 })).rejects.toThrow(/quorum/);
});

it('finds its own agents without the root, in a shard that has crashed right after its first key', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1 });
  const [root, eu] = sim.nodes;
  await sim.advance(10_000);
  await eu.agents.host(chat).get('ada').add();
  await sim.advance(500);
  for (const node of [root, eu]) sim.crash(node);
  expect(await (await sim.restart(eu)).agents.host(chat).get('ada').add()).toBe(2);
});

it('gives new keys to the other homes while one is down', async () => {
  await using rig = await twoShards();
  const { sim, us, caller } = rig;
  sim.crash(us);
  await add(caller, keys(8));
  expect(new Set(await homesOf(caller, keys(8)))).toEqual(new Set(['eu']));
});

it('gives a closed shard no new keys, keeps its agents, and says when all are closed', async () => {
  await using rig = await twoShards();
  const { sim, root, caller } = rig;
  await root.homes.close('eu');
  await add(caller, keys(8));
  expect(new Set(await homesOf(caller, keys(8)))).toEqual(new Set(['us']));
  await root.homes.close('us');
  await sim.advance(60_000);
  expect(caller.homes.list().map(({ isClosed }) => isClosed)).toEqual([false, true, true]);
  expect(caller.health().findings.map(({ found }) => found)).toContainEqual(expect.stringContaining('no new keys'));
  expect(await add(caller, ['k0', 'k0/below'])).toEqual([2, 1]);
  await expect(add(caller, ['new'])).rejects.toThrow('closed to new keys');
  const waiting = add(caller, ['new']);
  await root.homes.open('eu');
  expect([await waiting, await homesOf(caller, ['new'])]).toEqual([[1], ['eu']]);
});

it('gives a full shard no new keys, and pins none while all are full', async () => {
  const small = { home: 'eu', coordination: { quotaBytes: 1024 * 1024 } };
  await using sim = await simulateMesh({ nodes: [{}, small, { home: 'us' }], validators: 1 });
  const [root, eu, us] = sim.nodes;
  await eu.agents.host(chat).get('old').add();
  const ballast = eu.homes.at('eu').coordination.map('zone/eu/ballast');
  const fill = async (): Promise<void> => {
    for (const key of keys(60)) await ballast.set(key, key.padEnd(20_000));
  };
  await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await expect(add(root, ['k0'])).rejects.toThrow("the storage of the home 'eu' is full");
  us.agents.host(chat);
  await sim.advance(5_000);
  await add(root, keys(10));
  expect(new Set(await homesOf(root, keys(10)))).toEqual(new Set(['us']));
  for (const key of keys(30)) await ballast.delete(key);
  await add(root, keys(10, 'later'));
  expect(await homesOf(root, keys(10, 'later'))).toContain('eu');
});

it('gives no new keys to a shard that has just lost its quorum', async () => {
  const inUs = { home: 'us' };
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, inUs, inUs, inUs], validators: 1 });
  const [, eu, us, ...others] = sim.nodes;
  for (const host of [eu, us]) host.agents.host(chat);
  await sim.advance(60_000);
  expect(us.homes.list().at(-1)?.quorum).toBe(2);
  sim.partition(others);
  await add(us, keys(8));
  expect(new Set(await homesOf(eu, keys(8)))).toEqual(new Set(['eu']));
});

it('sends the root no command for a read, or for an agent that exists', async () => {
  await using rig = await twoShards();
  const { sim, root, eu, caller } = rig;
  await add(eu, keys(4));
  await sim.advance(60_000);
  const executed = () => root.coordination.status().replica?.executed as number;
  const first = executed();
  expect(await homesOf(caller, keys(4, 'unused'))).toEqual(['', '', '', '']);
  await add(caller, keys(4));
  await add(caller, keys(4));
  expect(executed()).toBe(first);
  await add(caller, ['new']);
  expect(executed()).toBeGreaterThan(first);
});

it('leaves the agents that a kind has had in the root, awake or asleep', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }], validators: 1 });
  const [office, eu] = sim.nodes;
  const before = office.agents.host(counter(undefined));
  await before.get('asleep').add();
  await sim.advance(60_000);
  await before.get('awake').add();
  eu.agents.host(chat);
  await sim.advance(5_000);
  expect(await add(eu, ['asleep', 'awake'])).toEqual([2, 2]);
  await add(eu, keys(8));
  expect(await homesOf(eu, ['asleep', 'awake'])).toEqual(['', '']);
  expect(await homesOf(eu, keys(8))).toContain('eu');
});

it('begins the keys of a forgotten home anew, and keeps that home from coming back', async () => {
  await using rig = await twoShards();
  const { sim, us, caller } = rig;
  await add(caller, keys(6));
  const expected = (await homesOf(caller, keys(6))).map((home) => (home === 'us' ? 1 : 2));
  expect(expected).toContain(1);
  await expect(caller.homes.forget('us')).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(caller.homes.forget('moon')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  sim.crash(us);
  await sim.advance(30_000);
  await caller.homes.forget('us');
  expect(await add(caller, keys(6))).toEqual(expected);
  const back = await sim.restart(us);
  back.agents.host(chat);
  await sim.advance(5_000);
  expect(await add(back, keys(6))).toEqual(expected.map((count) => count + 1));
  expect(back.health().findings).toContainEqual(expect.objectContaining({ found: expect.stringMatching(/forgotten/) }));
});
