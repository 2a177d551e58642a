/** Calls between an office and its shops while the link is down. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh, type MeshFlow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { half } from '../seeds.ts';

type Id = readonly [kind: 'till' | 'ledger', key: string];

const kindOf = (name: string, home?: 'byKey') =>
  defineAgent({
    name,
    ...(home && { home }),
    state: { count: 0 },
    actions: {
      add: ({ state }) => ++state.count,
      report: ({ flow, agents }, [kind, key]: Id): Promise<number> =>
        (flow as MeshFlow).step('report', () => agents.get(kinds[kind], key).add()),
    },
    queries: { count: ({ state }) => state.count },
  });
const kinds: Record<Id[0], ReturnType<typeof kindOf>> = { till: kindOf('till', 'byKey'), ledger: kindOf('ledger') };

/** Node 0 is the office, which hosts the ledgers. The shops `a` and `b` host the tills. */
async function chain() {
  const logged: string[] = [];
  const [quiet, log] = [() => {}, (text: string) => void logged.push(text)];
  const logger = { debug: quiet, info: quiet, warn: quiet, error: log };
  const shop = (zone: string) => ({ logger, mode: 'hybrid', zone }) as const;
  const sim = await simulateMesh({ nodes: [{ logger }, shop('a'), shop('b')], validators: 1 });
  const node = (at: number): Mesh => sim.nodes[at] as Mesh;
  const host = (at: number): void => void node(at).agents.host(at === 0 ? kinds.ledger : kinds.till);
  for (const at of [0, 1, 2]) host(at);
  await sim.advance(6_000);
  return {
    sim,
    node,
    get: (at: number, [kind, key]: Id) => node(at).agents.get(kinds[kind], key),
    cut: () => sim.partition([node(1)]),
    async restart(at: number) {
      sim.crash(node(at));
      await sim.restart(node(at));
      host(at);
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(logged).toEqual([]);
    },
  };
}

const ways = [
  { way: 'the office to a cut-off shop', at: 0, own: ['ledger', 'own'], to: ['till', 'a/1'], home: 'a' },
  { way: 'a cut-off shop to the root', at: 1, own: ['till', 'a/own'], to: ['ledger', '1'], home: '' },
  { way: 'a cut-off shop to another', at: 1, own: ['till', 'a/own'], to: ['till', 'b/1'], home: 'b' },
] as const;

describe.each(half(ways))('from $way', ({ at, own, to, home }) => {
  const words = `cannot reach ${home ? `the home '${home}'` : 'the root'}`;

  it.each([false, true])('a query fails at once, and an action waits (after a restart: %s)', async (restarts) => {
    await using all = await chain();
    const { sim } = all;
    expect(await all.get(at, to).add()).toBe(1);
    all.cut();
    if (restarts) await all.restart(at);
    await sim.advance(10_000);
    const adding = [all.get(at, to).add(), all.get(at, to).add()];
    const began = sim.now;
    const error = { code: 'NOT_DELIVERED', data: { home }, message: expect.stringContaining(words) };
    await expect(all.get(at, to).count()).rejects.toMatchObject(error);
    await expect(all.node(at).call(to.join('/'), undefined, { method: 'count' })).rejects.toMatchObject(error);
    expect(sim.now - began).toBeLessThan(100);
    await expect(all.get(at, to).add(undefined, { timeoutMs: 2_000 })).rejects.toMatchObject(error);
    sim.heal();
    expect([await Promise.all(adding), await all.get(at, to).count()]).toEqual([[2, 3], 3]);
  });

  it('a step waits through a restart, says why, and goes on when the link is back', async () => {
    await using all = await chain();
    const { sim } = all;
    all.cut();
    const { id } = await all.get(at, own).report.start(to);
    const delay = { kind: 'home', needsRepair: false, message: expect.stringContaining(words) };
    await sim.advance(70_000);
    expect((await all.node(at).workflows.get(id).status()).delay).toMatchObject(delay);
    await all.restart(at);
    await sim.advance(70_000);
    expect((await all.node(at).workflows.get(id).status()).delay).toMatchObject(delay);
    sim.heal();
    expect([await all.node(at).workflows.get(id).result(), await all.get(at, to).count()]).toEqual([1, 1]);
  });
});

describe('a step that waits for the root', () => {
  const [own, to] = [ways[1].own, ways[1].to];

  it('takes effect once if the cut loses the answer, and outlasts the call’s timeout', async () => {
    await using all = await chain();
    const { sim } = all;
    await all.get(1, to).count();
    const run = await all.get(1, own).report.start(to);
    while ((await all.node(0).workflows.list({ agent: 'ledger/1' })).length === 0) await sim.advance(0.1);
    all.cut();
    await sim.advance(130_000);
    expect([(await run.status()).state, await all.get(0, to).count()]).toEqual(['running', 1]);
    sim.heal();
    expect([await run.result(), await all.get(0, to).count()]).toEqual([1, 1]);
  });

  it('sends nothing after its run was cancelled', async () => {
    await using all = await chain();
    all.cut();
    const run = await all.get(1, own).report.start(to);
    await all.sim.advance(20_000);
    await run.cancel();
    await expect(run.result({ timeoutMs: 5_000 })).rejects.toThrow('cancelled');
    all.sim.heal();
    await all.sim.advance(40_000);
    expect(await all.get(0, to).count()).toBe(0);
  });

  it('does not hold up the stop of its host', async () => {
    await using all = await chain();
    const { sim } = all;
    all.cut();
    const { id } = await all.get(1, own).report.start(to);
    await sim.advance(20_000);
    const began = sim.now;
    await all.node(1).stop();
    expect(sim.now - began).toBeLessThan(10_000);
    (await sim.restart(all.node(1))).agents.host(kinds.till);
    sim.heal();
    expect([await all.node(1).workflows.get(id).result(), await all.get(0, to).count()]).toEqual([1, 1]);
  });
});

it('a query waits for a shop whose process restarts', async () => {
  await using all = await chain();
  await all.node(1).stop();
  const counting = all.get(0, ['till', 'a/1']).count();
  await all.sim.advance(3_000);
  (await all.sim.restart(all.node(1))).agents.host(kinds.till);
  expect(await counting).toBe(0);
});

describe('an agent without a home', () => {
  const keys = ['1', '2', '3', '4', '5', '6', '7', '8'];

  it('runs on an edge device only while no other host exists', async () => {
    await using all = await chain();
    const hosted = [0, 1, 2].map((at) => all.node(at).agents.host(kindOf('clerk')));
    const wakeAll = async () => {
      for (const key of keys) await hosted[1]?.get(key).count();
      return all.node(1).registry.count({ kind: 'clerk', node: all.node(0).id });
    };
    await all.sim.advance(1_000);
    expect(await wakeAll()).toBe(keys.length);
    await hosted[0]?.[Symbol.asyncDispose]();
    expect(await wakeAll()).toBe(0);
    all.cut();
    await all.sim.advance(15_000);
    await expect(hosted[1]?.get('9').count()).rejects.toThrow('cannot reach the root');
  });

  it.each([{ zone: 'a' }, { strategy: 'nearest' }] as const)(
    'runs there if its kind asks for %o',
    async (placement) => {
      await using all = await chain();
      const hosted = [0, 1].map((at) => all.node(at).agents.host(kindOf('clerk'), { placement }));
      await all.sim.advance(1_000);
      for (const key of keys) await hosted[1]?.get(key).count();
      expect(all.node(1).registry.count({ kind: 'clerk' }, { scope: 'node' })).toBe(keys.length);
    },
  );
});
