/** An agent wakes on a host of its home, whoever calls it, and nodes of other homes do not hear of that. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';

interface Till {
  relay(through: readonly string[]): Promise<number>;
}

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  idleMs: 10_000,
  capabilities: ['sell'],
  state: { sold: 0, tier: 'free' },
  metadata: ({ tier }) => ({ tier }),
  actions: {
    sell: ({ state }) => ++state.sold,
    async slowly({ state, flow }) {
      await flow.sleep(3_000);
      return ++state.sold;
    },
    relay: ({ flow, agents }, [next, ...rest]: readonly string[]): Promise<number> | number =>
      next === undefined ? 0 : flow.step('relay', () => agents.get<Till>('till', next).relay(rest)),
  },
  queries: {
    sold: ({ state }) => state.sold,
    async *receipts({ state }) {
      for (let n = 1; n <= state.sold; n++) yield n;
    },
  },
});

/** An office that validates the root, three nodes in `eu`, and one in `us`. All of them host the kind. */
async function regions(...more: SimulatedNodeOptions[]) {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: quiet, error: log };
  const nodes = [{}, { home: 'eu' }, { home: 'eu' }, { home: 'eu' }, { home: 'us' }, ...more];
  const sim = await simulateMesh({ nodes: nodes.map((node) => ({ ...node, logger })), validators: 1 });
  for (const node of sim.nodes.slice(0, 5)) node.agents.host(till);
  const [office, eu, , , us] = sim.nodes as [Mesh, Mesh, Mesh, Mesh, Mesh];
  while (eu.coordination.status().zone?.present.length !== 3) await sim.advance(1_000);
  return {
    sim,
    office,
    us,
    eu: () => sim.nodes.slice(1, 4),
    holdersOf: (key: string) =>
      sim.nodes.filter((node) => node.status().state === 'running' && node.registry.lookup(`till/${key}`)),
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(logged).toEqual([]);
    },
  };
}

const keysIn = (home: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${home}/${n}`);

describe('an agent with a home', () => {
  it('wakes on one of the hosts there, and only that one registers it', async () => {
    await using all = await regions();
    const keys = keysIn('eu', 12);
    for (const [count, caller] of all.sim.nodes.entries())
      for (const key of keys) expect(await caller.agents.get(till, key).sell()).toBe(count + 1);
    const holders = keys.map(all.holdersOf);
    expect(holders.map(({ length }) => length)).toEqual(keys.map(() => 1));
    expect(new Set(holders.flat().map(({ id }) => id))).toEqual(new Set(all.eu().map(({ id }) => id)));
    expect(await all.us.agents.kinds()).toEqual([{ kind: 'till', agents: 12, awake: 12 }]);
  });

  it('costs other homes no traffic when it wakes, and the root no command when it is called', async () => {
    await using all = await regions();
    const { sim, office, us } = all;
    const received = (): number[] => [office, us].map((node) => node.status().traffic.bytesReceived);
    const during = async (work: () => Promise<unknown>): Promise<number[]> => {
      const before = received();
      await Promise.all([work(), sim.advance(20_000)]);
      return received().map((bytes, at) => bytes - (before[at] as number));
    };
    const wakes = 200;
    const sellAll = () => Promise.all(keysIn('eu', wakes).map((key) => all.eu()[0]?.agents.get(till, key).sell()));
    await sim.advance(30_000);
    const idle = await during(async () => undefined);
    const busy = await during(() => sellAll().then(sellAll));
    // The shortest frame that names an agent has more than 20 bytes.
    for (const [at, bytes] of busy.entries()) expect(bytes - (idle[at] as number)).toBeLessThan(20 * wakes);
    expect(all.eu().map(({ registry }) => registry.count({ kind: 'till' }))).toEqual([0, 0, 0]);
  });

  it('is streamed from, cast to, stopped, moved and deleted from another home', async () => {
    await using all = await regions();
    const { us, holdersOf } = all;
    const one = us.agents.get(till, 'eu/1');
    const receipts = () => Array.fromAsync(us.stream(one.id, undefined, { method: 'receipts' }));
    await us.cast(one.id, undefined, { method: 'sell' });
    expect([await one.sell(), await receipts()]).toEqual([2, [1, 2]]);
    // The sender still has the old address each time.
    expect([await all.office.agents.stop(one.id), holdersOf('eu/1')]).toEqual([true, []]);
    expect(await receipts()).toEqual([1, 2]);
    const to = all.eu().find((node) => !holdersOf('eu/1').includes(node)) as Mesh;
    await all.office.agents.move(one.id, { to: to.id });
    expect([await one.sold(), holdersOf('eu/1').map(({ id }) => id)]).toEqual([2, [to.id]]);
    await expect(us.agents.move(one.id, { to: us.id })).rejects.toThrow("only on the nodes of its home 'eu'");
    expect([await all.office.agents.delete(one.id), holdersOf('eu/1')]).toEqual([true, []]);
    expect(await one.sold()).toBe(0);
    for (const key of ['eu/2', 'us/1']) await us.agents.get(till, key).sell();
    await all.office.agents.deleteAll('till');
    expect(['eu/1', 'eu/2', 'us/1'].flatMap(holdersOf)).toEqual([]);
    expect(await us.agents.get(till, 'eu/2').sold()).toBe(0);
  });

  it('is covered by a limit on its metadata', async () => {
    await using all = await regions();
    const { us } = all;
    us.infrastructure.rateLimiter({
      id: 'free',
      agent: { custom: { tier: 'free' } },
      requestsPerSecond: 0.01,
      burst: 1,
      scope: 'node',
    });
    const one = us.agents.get(till, 'eu/1');
    await one.sold();
    await expect(one.sold()).rejects.toMatchObject({ data: { reason: 'rate-limited' } });
  });

  it('is found for a team, and gets the casts of a hybrid member once', async () => {
    await using all = await regions({ mode: 'hybrid', zone: 'shop' });
    const { sim, us } = all;
    const one = us.agents.get(till, 'eu/1');
    await one.sell();
    await using team = await all.office.agents.team('sellers', {
      roles: { seller: { find: { capabilities: 'sell' } } },
    });
    expect(await team.members()).toEqual({ seller: [one.id] });
    for (const _ of [1, 2]) {
      await sim.nodes[5]?.cast(one.id, undefined, { method: 'sell' });
      await sim.advance(15_000);
    }
    expect(await one.sold()).toBe(3);
  });

  it('gets an error for calls that wait for each other', async () => {
    await using all = await regions();
    const cycle = all.office.agents.get(till, 'eu/1').relay(['us/1', 'eu/2', 'us/2', 'eu/1']);
    await expect(cycle).rejects.toThrow('wait for each other in a cycle');
  });

  it('goes on at another host of its home after a kill, unasked', async () => {
    await using all = await regions();
    const run = await all.us.agents.get(till, 'eu/1').slowly.start();
    all.sim.crash(all.holdersOf('eu/1')[0] as Mesh);
    expect(await run.result()).toBe(1);
    expect(all.holdersOf('eu/1').map((node) => all.eu().includes(node))).toEqual([true]);
  });

  it('fails no call while its hosts are deployed', async () => {
    await using all = await regions();
    const { sim } = all;
    let isOver = false;
    const callers = keysIn('eu', 4).map(async (key) => {
      const one = all.us.agents.get(till, key);
      for (let sold = 1; !isOver; sold++) {
        expect([await one.sell(), await one.sold()]).toEqual([sold, sold]);
        await sim.advance(200);
      }
    });
    for (const host of all.eu()) {
      (await sim.restart(host)).agents.host(till);
      await sim.advance(3_000);
    }
    isOver = true;
    await Promise.all(callers);
  });

  it('does not notice the outage of another group', async () => {
    await using all = await regions();
    const { sim, us, office } = all;
    for (const node of all.eu().slice(1)) sim.crash(node);
    await sim.advance(15_000);
    const late = all.eu()[0]?.agents.get(till, 'eu/1').sell(undefined, { timeoutMs: 3_000 });
    await expect(late).rejects.toThrow("a quorum of validators of the home 'eu'");
    expect(await office.agents.get(till, 'us/1').sell(undefined, { timeoutMs: 1_000 })).toBe(1);
    sim.crash(office);
    await sim.advance(15_000);
    expect(await all.eu()[0]?.agents.get(till, 'us/2').sell(undefined, { timeoutMs: 1_000 })).toBe(1);
    expect(await us.agents.get(till, 'us/1').sold()).toBe(1);
  });

  it('is reached from a hybrid member', async () => {
    await using all = await regions({ mode: 'hybrid', zone: 'van' });
    const van = all.sim.nodes[5] as Mesh;
    // The hosts then have feeds, for which a reply must not wait.
    for (const host of all.eu()) await host.registry.register(host.id, () => undefined);
    expect(await van.call('till/eu/1', undefined, { method: 'sell' })).toBe(1);
    const began = all.sim.now;
    expect(await van.call('till/eu/1', undefined, { method: 'sold' })).toBe(1);
    expect(all.sim.now - began).toBeLessThan(50);
    expect(await Array.fromAsync(van.stream('till/eu/1', undefined, { method: 'receipts' }))).toEqual([1]);
    await expect(van.call('till/ue/1', undefined, { method: 'sell' })).rejects.toMatchObject({ code: 'NO_VALIDATORS' });
    all.sim.partition(all.eu());
    await all.sim.advance(10_000);
    const cut = van.call('till/eu/1', undefined, { method: 'sold' });
    await expect(cut).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { home: 'eu' } });
  });
});

describe('a key that names no home', () => {
  it('fails at once, with the names that exist', async () => {
    await using all = await regions();
    const began = all.sim.now;
    const selling = all.us.agents.get(till, 'ue/1').sell();
    await expect(selling).rejects.toMatchObject({ code: 'NO_VALIDATORS', message: expect.stringMatching(/eu.*us/) });
    expect(all.sim.now - began).toBeLessThan(100);
  });

  it('is not confused with one that a starting node has not heard of', async () => {
    await using all = await regions({ mode: 'hybrid', zone: 'shop' });
    const shop = await all.sim.restart(all.sim.nodes[5] as Mesh);
    shop.agents.host(till);
    expect(await shop.agents.get(till, 'eu/1').sold()).toBe(0);
  });
});

describe('a spread agent', () => {
  const chat = defineAgent({
    name: 'chat',
    home: 'spread',
    state: { said: 0 },
    actions: { say: ({ state }) => ++state.said },
    queries: { said: ({ state }) => state.said },
  });

  it('is found after a group was added, and only the outage of its own group touches it', async () => {
    await using sim = await simulateMesh({ nodes: [{}, {}, { home: 'one' }, { home: 'two' }], validators: 1 });
    const [office, caller, one, two] = sim.nodes;
    const keys = Array.from({ length: 16 }, (_, n) => `user-${n}`);
    const [old, added] = [keys.slice(0, 8), keys.slice(8)];
    one.agents.host(chat);
    for (const key of old) await office.agents.get(chat, key).say();
    two.agents.host(chat);
    await sim.advance(5_000);
    for (const key of added) await office.agents.get(chat, key).say();
    const isInOne = (key: string): boolean => one.registry.lookup(`chat/${key}`) !== undefined;
    const [inOne, inTwo] = [keys.filter(isInOne), keys.filter((key) => !isInOne(key))];
    expect([inOne, inTwo.length > 0]).toEqual([expect.arrayContaining(old), true]);
    // This caller has never heard where any of them lives.
    sim.partition([one]);
    await sim.advance(10_000);
    const began = sim.now;
    for (const key of inTwo) expect(await caller.agents.get(chat, key).say()).toBe(2);
    const reading = caller.agents.get(chat, inOne[0] as string).said();
    await expect(reading).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { home: 'one' } });
    expect(sim.now - began).toBeLessThan(1_000);
    const saying = Promise.all(inOne.map((key) => caller.agents.get(chat, key).say()));
    await sim.advance(20_000);
    sim.heal();
    expect(await saying).toEqual(inOne.map(() => 2));
  });
});
