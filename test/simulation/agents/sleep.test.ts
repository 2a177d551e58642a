/** Durable agents, when hosts fill up, leave, die or are deployed anew. */
import { expect, it } from 'vitest';
import { type AgentContext, defineAgent, type FailedAgent, type HostOptions, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

const forLong = { idleMs: 600_000 };

/** Node 0 is the validator, and hosts nothing. */
async function chats(kind: HostOptions | undefined, options: Partial<SimulationOptions> = {}) {
  const mesh: SimulatedMesh = await simulateMesh({ nodes: 3, validators: 1, ...options });
  const wakes: string[] = [];
  const handled: [line: string, wakes: number][] = [];
  const chat = defineAgent({
    name: 'chat',
    state: { lines: [] as string[] },
    local: ({ id }) => void wakes.push(id),
    actions: { add: ({ state }, line: string) => void state.lines.push(line) },
    queries: {
      slowly: (_, line: string) => mesh.advance(2_000).then(() => handled.push([line, wakes.length])),
      lines: ({ state }) => state.lines,
      work: ({ keepAwake }, ms: number) => keepAwake(mesh.advance(ms)),
    },
    retryQueries: false,
  });
  const define = (node: Mesh, given = kind) => node.agents.host(chat, given);
  const [caller, ...hosts] = mesh.nodes as [Mesh, Mesh, Mesh, ...Mesh[]];
  const kinds = kind === undefined ? [] : hosts.map((host) => define(host));
  await mesh.advance(2_000);
  return {
    ...{ mesh, wakes, handled, caller, hosts, kinds, define },
    get: (key = 'ada', from = caller) => from.agents.get(chat, key),
    hostOf: (key = 'ada') => mesh.nodes.find(({ id }) => id === caller.registry.lookup(`chat/${key}`)?.node) as Mesh,
    awake: () =>
      caller.registry
        .query()
        .map(({ id }) => id.slice('chat/'.length))
        .sort(),
    [Symbol.asyncDispose]: () => mesh[Symbol.asyncDispose](),
  };
}

it('an agent falls asleep after idleMs, and not before', async () => {
  await using scene = await chats({ idleMs: 30_000 });
  const { mesh, get, awake, wakes } = scene;
  for (const line of ['a', 'b']) {
    await get().add(line);
    await mesh.advance(29_900);
  }
  expect([awake(), wakes]).toEqual([['ada'], ['chat/ada']]);
  await mesh.advance(2_200);
  expect(awake()).toEqual([]);
});

it('when its process is killed, an awake agent wakes elsewhere within 2 s, and a sleeping one does not', async () => {
  await using scene = await chats(forLong, { nodes: 4 });
  const { mesh, caller, get, hostOf, wakes } = scene;
  for (const key of ['ada', 'bob']) await get(key).add(key);
  await caller.agents.stop('chat/bob');
  const host = hostOf();
  mesh.crash(host);
  await mesh.advance(2_000);
  expect(wakes).toEqual(['chat/ada', 'chat/bob', 'chat/ada']);
  expect(await get().lines()).toEqual(['ada']);
});

it('an agent that kills its processes is given up, and the others are not', async () => {
  await using scene = await chats(forLong);
  const { mesh, caller, get, define } = scene;
  const failed: FailedAgent[] = [];
  let kills = 0;
  const host = (node: Mesh) => {
    node.on('agentFailed', (failure) => failed.push(failure));
    const kill = async () => {
      kills += 1;
      mesh.crash(node);
      const again = await mesh.restart(node);
      define(again);
      host(again);
    };
    const bomb = defineAgent({
      name: 'bomb',
      local: ({ keepAwake }) => keepAwake(mesh.advance(1_500).then(() => void kill())),
      actions: { tick() {} },
    });
    node.agents.host(bomb, { ...forLong, maxFailures: 4 });
  };
  for (const node of scene.hosts) host(node);
  await mesh.advance(1_000);
  await get().add('a');
  await caller.call('bomb/one', null, { method: 'tick' });
  await mesh.advance(60_000);
  expect(kills).toBe(4);
  expect(failed).toMatchObject([{ agent: 'bomb/one', error: expect.stringContaining('4 times in a row') }]);
  expect(await get().lines()).toEqual(['a']);
});

it('a paused host answers nothing after its lease, and its record loses to the new one', async () => {
  await using scene = await chats(forLong);
  const { mesh, get, hostOf } = scene;
  await get().add('a');
  const host = hostOf();
  mesh.pause(host);
  await mesh.advance(10_000);
  await get().add('b');
  mesh.resume(host);
  expect(await get('ada', host).lines()).toEqual(['a', 'b']);
  await mesh.advance(10_000);
  for (const node of mesh.nodes) expect(node.registry.lookup('chat/ada')?.node).toBe(hostOf().id);
  expect(hostOf()).not.toBe(host);
});

it('without a quorum, an awake agent answers, and a wake fails with the reason', async () => {
  await using scene = await chats(forLong);
  const { mesh, caller, hosts, get } = scene;
  await get().add('a');
  mesh.partition([caller]);
  const waking = get('bob', hosts[0]).lines(undefined, { timeoutMs: 6_000 });
  await expect(waking).rejects.toMatchObject({ code: 'NOT_DELIVERED', message: expect.stringContaining('quorum') });
  expect(await get('ada', hosts[0]).lines()).toEqual(['a']);
  mesh.heal();
  expect(await get('bob', hosts[0]).lines()).toEqual([]);
});

it('a full node puts the agents to sleep that were used least recently', async () => {
  await using scene = await chats(forLong, { nodes: [{}, { registry: { maxAgentsPerNode: 20 } }] });
  const { mesh, get, awake } = scene;
  for (let key = 0; key < 30; key++) {
    await get('busy').lines();
    await get(`${key}`).add('a');
    await mesh.advance(1_000);
  }
  expect(awake()).toEqual(expect.arrayContaining(['busy', '29', '20']));
  expect(awake()).not.toContain('5');
  expect(scene.wakes).toHaveLength(31);
  const all = await Promise.all(Array.from({ length: 60 }, (_, key) => get(`${key}`).lines()));
  expect(all.flat()).toHaveLength(30);
});

it('placement and requires apply, and an idle agent gives way', async () => {
  const nodes = [{}, { capacity: { gpu: 9 } }, { zone: 'eu', capacity: { gpu: 1 } }];
  await using scene = await chats({ ...forLong, requires: { gpu: 1 }, placement: { zone: 'eu' } }, { nodes });
  for (const key of ['ada', 'bob', 'eve']) {
    await scene.get(key).add(key);
    expect([scene.awake(), scene.hostOf(key).id]).toEqual([[key], scene.hosts[1].id]);
  }
});

it('a host that leaves handles its mailbox first, and hands on agents that are at work', async () => {
  await using scene = await chats({ ...forLong, concurrency: 1 });
  const { mesh, get, hostOf, wakes, handled, hosts, kinds } = scene;
  await get().work(100_000);
  const host = hostOf();
  for (const line of ['a', 'b', 'c', 'd']) await get().slowly.cast(line);
  await kinds[hosts.indexOf(host)]?.[Symbol.asyncDispose]();
  await mesh.advance(1_000);
  expect(wakes).toHaveLength(2);
  expect(hostOf()).not.toBe(host);
  expect(handled).toEqual(['a', 'b', 'c', 'd'].map((line) => [line, 1]));
});

it('a `local` that always throws runs ever less often', async () => {
  await using scene = await chats(undefined);
  let runs = 0;
  const local = (): never => {
    throw new Error(`run ${++runs}`);
  };
  scene.hosts[0].agents.host(defineAgent({ name: 'broken', local, queries: { ping: () => 1 } }), forLong);
  await scene.mesh.advance(100);
  for (let call = 0; call < 100; call++) {
    await expect(scene.caller.call('broken/one', null, { method: 'ping' })).rejects.toThrow(
      /does not run: Error: run \d/,
    );
    await scene.mesh.advance(100);
  }
  expect(runs).toBeLessThan(10);
});

it('a call before any host is up, or while all restart, leaves nothing that stays awake', async () => {
  await using scene = await chats(undefined);
  const { mesh, caller, get, define, hosts, awake } = scene;
  const early = caller.agents.get<{ add(line: string): void }>('chat', 'ada').add('a');
  await mesh.advance(3_000);
  for (const host of hosts) define(host, { idleMs: 1_000 });
  await early;
  await mesh.advance(5_000);
  expect(awake()).toEqual([]);
  await Promise.all(hosts.map((host) => host.stop()));
  const between = caller.call('chat/ada', 'b', { method: 'add' });
  await mesh.advance(3_000);
  for (const host of await Promise.all(hosts.map((host) => mesh.restart(host)))) define(host, { idleMs: 1_000 });
  await between;
  expect(await get().lines()).toEqual(['a', 'b']);
  await mesh.advance(5_000);
  expect(awake()).toEqual([]);
});

it.each(['eventual', 'strong'] as const)(
  'a supervised kind that is %s becomes durable, and back',
  async (consistency) => {
    await using scene = await chats(undefined);
    const { mesh, caller, hosts, define, awake } = scene;
    const chat = ({ state = { lines: [] }, save }: AgentContext<{ lines: string[] }>) => ({
      add(line: string) {
        state.lines.push(line);
        return save(state);
      },
      lines: () => state.lines,
    });
    const supervised = (node: Mesh) => node.agents.define('chat', chat, { consistency });
    const durable = (node: Mesh) => define(node, { idleMs: 1_000 });
    const get = (key: string) => caller.agents.get<ReturnType<typeof chat>>('chat', key);
    hosts.forEach(supervised);
    await mesh.advance(2_000);
    const expected = new Map<string, string[]>();
    const addTo = async (line: string, ...keys: string[]) => {
      for (const key of keys) {
        await get(key).add(line);
        expected.set(key, [...(expected.get(key) ?? []), line]);
        expect(await get(key).lines(), key).toEqual(expected.get(key));
      }
    };
    const deploy = async (index: number, host: (node: Mesh) => unknown) => {
      host(await mesh.restart(mesh.nodes[index] as Mesh));
      await mesh.advance(100);
    };
    await addTo('before', 'ada', 'bob', 'quiet', 'stopped');
    await caller.agents.stop('chat/stopped');
    await deploy(1, durable);
    await addTo('mixed', 'ada', 'bob');
    await mesh.advance(5_000);
    expect(awake()).toEqual(['ada', 'bob', 'quiet']);
    await deploy(2, durable);
    await mesh.advance(5_000);
    expect(awake()).toEqual([]);
    const listed = await Array.fromAsync(caller.agents.all('chat'));
    expect(listed.map(({ key }) => key)).toEqual(['ada', 'bob', 'quiet', 'stopped']);
    await addTo('asleep', 'ada', 'stopped', 'new', 'newer');
    await mesh.advance(5_000);
    await addTo('awake', 'bob');
    await scene.get('bob').work(100_000);
    await deploy(1, supervised);
    await addTo('mixed again', 'ada', 'bob', 'new');
    await deploy(2, supervised);
    await addTo('after', ...expected.keys());
  },
);

it('a hybrid node wakes an agent by its id', async () => {
  await using scene = await chats(undefined, { nodes: [{}, {}, { mode: 'hybrid', zone: 'ship' }] });
  const { mesh, get, hosts, define, awake } = scene;
  const [host, ship] = hosts;
  define(host, { idleMs: 100 });
  await mesh.advance(2_000);
  const ways = [
    () => ship.cast('chat/ada', 'a', { method: 'add' }),
    () => Promise.all(['b', 'c'].map((line) => ship.call('chat/ada', line, { method: 'add' }))),
    async () =>
      expect(await Array.fromAsync(ship.stream('chat/ada', null, { method: 'lines' }))).toEqual([['a', 'b', 'c']]),
  ];
  for (const send of ways) {
    await send();
    await mesh.advance(5_000);
    expect(awake()).toEqual([]);
  }
  expect(await get().lines()).toEqual(['a', 'b', 'c']);
  await expect(ship.call('nobody/ada', null)).rejects.toMatchObject({ data: { reason: 'no-such-agent' } });
});

it('a node that has just started calls an agent that is awake, and leaves it as it is', async () => {
  await using scene = await chats(forLong, { nodes: 4, latency: 20 });
  const { mesh, get, hosts, kinds, wakes } = scene;
  await kinds[0]?.[Symbol.asyncDispose]();
  await get().add('a');
  await hosts[0].stop();
  await get('ada', await mesh.restart(hosts[0])).add('b');
  await mesh.advance(2_000);
  expect([await get().lines(), wakes]).toEqual([['a', 'b'], ['chat/ada']]);
});

it('agents that take long to fall asleep do not make a full node end more of them', async () => {
  await using scene = await chats(undefined, { nodes: [{}, { registry: { maxAgentsPerNode: 40 } }] });
  const { mesh, caller, hosts } = scene;
  const local = () => ({ [Symbol.asyncDispose]: () => mesh.advance(3_000) });
  hosts[0].agents.host(defineAgent({ name: 'slow', local, queries: { ping: () => 1 } }), forLong);
  await mesh.advance(100);
  for (let key = 0; key < 40; key++) {
    await caller.call(`slow/${key}`, null, { method: 'ping' });
    await mesh.advance(50);
  }
  await mesh.advance(4_000);
  expect(caller.registry.count()).toBe(34);
});
