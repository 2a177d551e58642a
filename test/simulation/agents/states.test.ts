/** States that are not in the feeds: large ones, those that made room, and those of agents that have ended. */
import { expect, it, vi } from 'vitest';
import { maxEndings } from '../../../src/agents/supervised/supervisor/retention.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { FeedStore } from '../../../src/crdt/feeds/feed-store.ts';
import type { AgentContext, AgentKindOptions, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import { stateOf } from './bank.ts';

type Lines = readonly string[];
const textOf = (bytes: number, seed: number): string => Buffer.from(seededRng(seed).bytes(bytes / 2)).toString('hex');

/** A line is made where the agent runs, so that only its saves cross the network. */
const chat = ({ state = [], input, save, done }: AgentContext<Lines, string>) => ({
  async add([bytes, seed]: readonly [number, number]) {
    const lines = [...state, textOf(bytes, seed)];
    await save(lines);
    state = lines;
  },
  addAndLeave([bytes, seed]: readonly [number, number]) {
    void save([...state, textOf(bytes, seed)]);
    done();
  },
  clear() {
    state = [];
    return save(state);
  },
  sizes: () => state.map(({ length }) => length),
  inputSize: () => input?.length,
  done: () => done(),
});
type Chat = ReturnType<typeof chat>;

const define = (node: Mesh, options: AgentKindOptions<Lines> = {}) =>
  node.agents.define('chat', chat, { consistency: 'eventual', restart: 'transient', ...options });
const union = (own: Lines = [], other: Lines): Lines => [...new Set([...own, ...other])];
const chatOf = (node: Mesh | undefined, key = 'ada') => (node as Mesh).agents.get<Chat>('chat', key);
const hostOf = ({ nodes }: SimulatedMesh, by: Mesh, id = 'chat/ada') =>
  nodes.find((node) => node.id === by.registry.lookup(id)?.node) as Mesh;

/** The nodes from `firstHost` on run chats. */
async function chats(options: SimulationOptions, firstHost = 0, kind: AgentKindOptions<Lines> = {}) {
  const mesh: SimulatedMesh = await simulateMesh(options);
  for (const node of mesh.nodes.slice(firstHost)) define(node, kind);
  await mesh.advance(2_000);
  return mesh;
}

async function inBatches(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at += 50) {
    await Promise.all(Array.from({ length: Math.min(50, count - at) }, (_, index) => work(at + index)));
  }
}

it('a conversation of 2 MB costs little to save again, and outlives its host', async () => {
  await using mesh = await chats({ nodes: 6, validators: 4 }, 4);
  const [first] = mesh.nodes as [Mesh];
  await chatOf(first).add([2_000_000, 1]);
  await mesh.advance(1_000);
  const host = hostOf(mesh, first);
  const before = host.status().traffic.bytesSent;
  await chatOf(first).add([1_000, 2]);
  expect(host.status().traffic.bytesSent - before).toBeLessThan(100_000);
  mesh.crash(host);
  await mesh.advance(100);
  expect(await chatOf(first).sizes()).toEqual([2_000_000, 1_000]);
});

it('a large save that the agent does not await counts', async () => {
  await using mesh = await chats({ nodes: 3 });
  await chatOf(mesh.nodes[0]).addAndLeave([200_000, 1]);
  expect(await chatOf(mesh.nodes[1]).sizes()).toEqual([200_000]);
});

it.each([20_000, 300_000])(
  'without a quorum, a state of %i bytes goes to peers, and later to the validators',
  async (bytes) => {
    await using mesh = await chats({ nodes: 5, validators: 1 }, 1);
    const [validator, caller, late, ...others] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh, Mesh];
    await late.drain();
    await caller.drain();
    mesh.partition([validator, late]);
    await mesh.advance(10_000);
    await chatOf(caller).add([bytes, 1]);
    const host = hostOf(mesh, caller);
    await mesh.advance(100);
    mesh.crash(host);
    await mesh.advance(100);
    expect(await chatOf(caller).sizes()).toEqual([bytes]);
    mesh.heal();
    await mesh.advance(30_000);
    for (const node of [caller, ...others]) if (node !== host) mesh.crash(node);
    define(await mesh.restart(late));
    expect(await chatOf(validator).sizes()).toEqual([bytes]);
  },
);

it('an agent whose state is out of reach waits, says why, and starts when it is back', async () => {
  await using mesh = await chats({ nodes: 4, validators: 1 }, 2);
  const [validator, caller] = mesh.nodes as [Mesh, Mesh];
  await chatOf(caller).add([100_000, 1]);
  await mesh.advance(100);
  mesh.crash(validator);
  mesh.crash(hostOf(mesh, caller));
  await mesh.advance(100);
  await expect(chatOf(caller).sizes(undefined, { timeoutMs: 20_000 })).rejects.toThrow('its saved state is on no node');
  expect(stateOf(caller, 'chat/ada')).toMatchObject({
    state: 'waiting',
    error: expect.stringContaining('saved state'),
  });
  expect(JSON.stringify(caller.health())).toContain('an agent cannot start');
  await mesh.restart(validator);
  expect(await chatOf(caller).sizes()).toEqual([100_000]);
  await mesh.advance(2_000);
  expect(JSON.stringify(caller.health())).not.toContain('cannot start');
});

it('resume gives up a state that only a lost node has, for the last one of the validators', async () => {
  await using mesh = await chats({ nodes: 3, validators: 1 }, 1);
  const [validator] = mesh.nodes as [Mesh];
  await chatOf(validator).add([100_000, 1]);
  const host = hostOf(mesh, validator);
  const other = mesh.nodes.find((node) => node !== host && node !== validator) as Mesh;
  mesh.partition([host]);
  await mesh.advance(10_000);
  await chatOf(host).add([8_000_000, 2]);
  mesh.heal();
  // The host dies when its spec has arrived, and its state has not.
  while (stateOf(validator, 'chat/ada')?.node !== host.id && stateOf(other, 'chat/ada')?.state !== 'starting') {
    await mesh.advance(1);
  }
  mesh.crash(host);
  await mesh.advance(20_000);
  expect(stateOf(validator, 'chat/ada')?.state).toBe('waiting');
  validator.agents.resume();
  expect(await chatOf(validator).sizes()).toEqual([100_000]);
});

it.each([
  [10_000, 10_000],
  [100_000, 200_000],
])('merge gets both sides of a partition, with %i and %i bytes', async (one, other) => {
  await using mesh = await chats({ nodes: 3 }, 0, { merge: union });
  await chatOf(mesh.nodes[0]).add([2, 1]);
  const host = hostOf(mesh, mesh.nodes[0] as Mesh);
  const rest = mesh.nodes.find((node) => node !== host);
  await mesh.advance(100);
  mesh.partition([host]);
  await mesh.advance(15_000);
  await chatOf(host).add([one, 2]);
  await chatOf(rest).add([other, 3]);
  mesh.heal();
  await mesh.advance(20_000);
  expect(await chatOf(rest).sizes()).toEqual([2, other, one]);
});

it('all agents come back when states and inputs overfill the feed that is left', { tags: ['large'] }, async () => {
  await using mesh = await chats({ nodes: 4, validators: 1 }, 1);
  const [validator, last, ...lost] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
  const count = 600;
  await inBatches(count, async (n) => {
    const agent = await last.agents.start<Chat>('chat', { id: `chat/${n}`, input: textOf(8_000, -n) });
    await agent.add([12_000, n]);
  });
  await mesh.advance(10_000);
  for (const node of [validator, ...lost]) mesh.crash(node);
  await mesh.advance(30_000);
  await inBatches(count, async (n) => {
    const agent = chatOf(last, `${n}`);
    expect([await agent.sizes(), await agent.inputSize()]).toEqual([[12_000], 8_000]);
    await agent.add([2, 0]);
  });
  const again = await mesh.restart(last);
  define(again);
  again.agents.resume();
  await inBatches(count, async (n) => expect(await chatOf(again, `${n}`).sizes()).toEqual([12_000, 2]));
});

it('ended agents leave the feeds and the memory, and keep their states', { tags: ['large'] }, async () => {
  await using mesh = await chats({ nodes: 2, validators: 1 }, 1);
  const [validator, host] = mesh.nodes as [Mesh, Mesh];
  const count = maxEndings + 300;
  await inBatches(count, (n) => chatOf(host, `${n}`).addAndLeave([4_000 + 2 * n, n]));
  await mesh.advance(30_000);
  expect(mesh.nodes.map(({ agents }) => agents.list().length)).toEqual([maxEndings, maxEndings]);
  expect(await Array.fromAsync(validator.agents.saved())).toHaveLength(count);
  for (let n = 0; n < count; n += 25) expect(await chatOf(validator, `${n}`).sizes()).toEqual([4_000 + 2 * n]);
});

it('without a quorum a new agent starts, and one whose state the validators keep waits', async () => {
  await using mesh = await chats({ nodes: 2, validators: 1 }, 1);
  const [validator, first] = mesh.nodes as [Mesh, Mesh];
  await chatOf(first).addAndLeave([10, 1]);
  await mesh.advance(61 * 60_000);
  expect(first.agents.list()).toEqual([]);
  mesh.crash(validator);
  mesh.crash(first);
  const host = await mesh.restart(first);
  define(host);
  expect(await chatOf(host, 'bob').sizes()).toEqual([]);
  await expect(chatOf(host).sizes(undefined, { timeoutMs: 20_000 })).rejects.toThrow('too few of them answer');
  await expect(host.agents.delete('chat/ada')).rejects.toMatchObject({ code: 'NO_QUORUM' });
  await mesh.restart(validator);
  expect(await chatOf(host).sizes()).toEqual([10]);
});

it('an agent that ends without a quorum keeps its state until the validators are back', async () => {
  await using mesh = await chats({ nodes: 2, validators: 1 }, 1);
  const [validator, host] = mesh.nodes as [Mesh, Mesh];
  mesh.crash(validator);
  await mesh.advance(1_000);
  await chatOf(host).addAndLeave([10, 1]);
  await mesh.advance(62 * 60_000);
  expect(stateOf(host, 'chat/ada')?.state).toBe('ended');
  await mesh.restart(validator);
  await mesh.advance(62 * 60_000);
  expect(host.agents.list()).toEqual([]);
  expect(await chatOf(host).sizes()).toEqual([10]);
});

it('the larger side wins a conflict also after the state has come from the validators', async () => {
  await using mesh = await chats({ nodes: 3, validators: 1 }, 1);
  const [validator] = mesh.nodes as [Mesh];
  await chatOf(validator).addAndLeave([2, 1]);
  await mesh.advance(61 * 60_000);
  await chatOf(validator).add([4, 2]);
  const host = hostOf(mesh, validator);
  await mesh.advance(100);
  mesh.partition([host]);
  await mesh.advance(15_000);
  await chatOf(validator).add([6, 3]);
  await chatOf(host).add([8, 4]);
  mesh.heal();
  await mesh.advance(20_000);
  expect(await chatOf(host).sizes()).toEqual([2, 4, 6]);
});

it('at the quota a growing save fails, and one that shrinks or a deletion makes room', async () => {
  const node = { coordination: { quotaBytes: 16 << 20 } };
  await using mesh = await chats({ nodes: [node, node, node] });
  const [first] = mesh.nodes as [Mesh];
  const fill = (key: string, seed: number) => chatOf(first, key).add([9_000_000, seed]);
  await fill('ada', 1);
  const began = mesh.now;
  await expect(fill('bob', 2)).rejects.toThrow('quota');
  expect(mesh.now - began).toBeLessThan(1_000);
  await chatOf(first).clear();
  await mesh.advance(1_000);
  await fill('bob', 2);
  expect(await first.agents.delete('chat/bob')).toBe(true);
  await fill('ada', 3);
  expect(await chatOf(first, 'bob').sizes()).toEqual([]);
});

it('a node that stops writes the ends of its agents together, and not one envelope for each', async () => {
  await using mesh = await chats({ nodes: 1 });
  const [host] = mesh.nodes as [Mesh];
  await inBatches(200, (n) => chatOf(host, `${n}`).sizes());
  using flush = vi.spyOn(FeedStore.prototype, 'flush');
  await host.stop();
  expect(flush.mock.results.flatMap(({ value }) => value).length).toBeLessThan(20);
});

it('when the quorum is lost, a large state that the validators had goes to peers', async () => {
  await using mesh = await chats({ nodes: 3, validators: 1 }, 1);
  const [validator, ...hosts] = mesh.nodes as [Mesh, Mesh, Mesh];
  await chatOf(validator).add([100_000, 1]);
  const host = hostOf(mesh, validator);
  await mesh.advance(40_000);
  mesh.crash(validator);
  await mesh.advance(15_000);
  mesh.crash(host);
  await mesh.advance(100);
  expect(await chatOf(hosts.find((node) => node !== host)).sizes()).toEqual([100_000]);
});
