/** One effect has one key: a rerun or retry gives a step a new key only if that was undone, or somebody asks for it. */
import { expect, it } from 'vitest';
import { defineAgent, type MeshFlow, type WorkflowRun } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

type Effect = (flow: MeshFlow, name: string, options?: { undo?: () => void; item?: string }) => Promise<unknown>;
const undo = (): void => undefined;

/** Steps that note their keys. Those in `failing` throw, and those in `hanging` wait until their run fails. */
async function bank(home?: string) {
  const inHome = home === undefined ? [] : [{ logger: quiet, home }];
  const sim = await simulateMesh({ nodes: [{ logger: quiet }, ...inHome], validators: 1 });
  const [mesh] = sim.nodes;
  const [failing, hanging] = [new Set<string>(), new Set<string>()];
  const seen = new Map<string, string[]>();
  const effect: Effect = (flow, name, { item = name, ...options } = {}) =>
    flow.step(
      name,
      async ({ key, signal }) => {
        seen.set(item, [...(seen.get(item) ?? []), key]);
        if (hanging.has(item)) await new Promise((_, reject) => signal.addEventListener('abort', reject));
        if (failing.has(item)) throw new Error('socket hang up');
      },
      options,
    );
  return {
    sim,
    mesh,
    failing,
    hanging,
    effect,
    /** For each item, a letter for each attempt. Equal letters stand for equal keys, and no two items share one. */
    keys() {
      const all = [...seen.values()].flatMap((keys) => [...new Set(keys)]);
      expect(new Set(all).size).toBe(all.length);
      const lettersOf = (keys: string[]) => keys.map((key) => 'abcd'[[...new Set(keys)].indexOf(key)]).join('');
      return Object.fromEntries([...seen].map(([item, keys]) => [item, lettersOf(keys)]));
    },
    async ended(starting: Promise<WorkflowRun<unknown>>) {
      const run = await starting;
      await sim.advance(2_000);
      expect((await run.status()).endedAt).toBeDefined();
      return run;
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

async function order() {
  const t = await bank();
  const code = { checksFirst: false };
  t.mesh.workflows.define('order', async (flow) => {
    await t.effect(flow, 'reserve', { undo });
    if (code.checksFirst) await t.effect(flow, 'check');
    await t.effect(flow, 'charge', { undo });
    await t.effect(flow, 'mail');
    await t.effect(flow, 'ship');
  });
  t.failing.add('charge');
  return { ...t, code, first: await t.ended(t.mesh.workflows.start('order')) };
}

it('a failed step keeps its key through reruns of reruns and a deploy, until it is undone', async () => {
  await using t = await order();
  t.code.checksFirst = true;
  const second = await t.ended(t.first.rerun());
  t.failing.clear();
  t.failing.add('ship');
  await t.ended(second.rerun());
  t.failing.clear();
  // The original does not show what its reruns have undone.
  expect((await (await t.ended(t.first.rerun())).status()).state).toBe('done');
  expect(t.keys()).toEqual({ reserve: 'abcd', check: 'aaa', charge: 'aaab', mail: 'aa', ship: 'aa' });
});

it('an operator can ask for new keys, and for a finished step again', async () => {
  await using t = await order();
  await t.mesh.workflows.select('state=failed').rerun({ newKeys: true });
  await t.sim.advance(2_000);
  t.failing.clear();
  const done = await t.ended(t.first.rerun());
  await t.ended(done.rerun({ from: 'ship' }));
  expect(t.keys()).toEqual({ reserve: 'abc', charge: 'abb', mail: 'a', ship: 'ab' });
});

it('steps of one name are told apart, even if an interrupted one has left no entry', async () => {
  await using t = await bank();
  t.mesh.workflows.define('pay', (flow) =>
    Promise.all(['cut', 'undone', 'failed'].map((item) => t.effect(flow, 'charge', { item, undo }))),
  );
  t.hanging.add('cut');
  t.failing.add('failed');
  const first = await t.ended(t.mesh.workflows.start('pay'));
  t.hanging.clear();
  t.failing.clear();
  await t.ended(first.rerun());
  expect(t.keys()).toEqual({ cut: 'aa', undone: 'ab', failed: 'aa' });
});

it.each(['child', 'child with an id', 'callee', 'callee in a home'])(
  'the steps of a %s keep their keys',
  async (sort) => {
    const home = sort === 'callee in a home' ? 'eu' : undefined;
    await using t = await bank(home);
    async function pay(flow: MeshFlow, who: string) {
      await t.effect(flow, 'reserve', { item: `reserve ${who}`, undo });
      await t.effect(flow, 'charge', { item: `charge ${who}` });
    }
    const billing = defineAgent({
      name: 'billing',
      ...(home && { home: 'byKey' as const }),
      actions: { pay: ({ flow }, who: string) => pay(flow, who) },
    });
    t.sim.nodes.at(-1)?.agents.host(billing);
    await t.sim.advance(1_000);
    t.mesh.workflows.define('pay', pay);
    const ask = (flow: MeshFlow, who: string): Promise<unknown> =>
      sort.startsWith('callee')
        ? flow.call(billing, `eu/${who}`).pay(who)
        : flow.child('pay', who, sort === 'child' ? {} : { id: who });
    t.mesh.workflows.define('both', (flow) =>
      Promise.all([ask(flow, 'ada'), flow.sleep(100).then(() => ask(flow, 'bob'))]),
    );
    t.hanging.add('charge ada');
    t.failing.add('charge bob');
    const second = await t.ended((await t.ended(t.mesh.workflows.start('both'))).rerun());
    t.hanging.clear();
    t.failing.clear();
    expect((await (await t.ended(second.rerun())).status()).state).toBe('done');
    expect(t.keys()).toEqual({ 'reserve ada': 'abc', 'charge ada': 'aaa', 'reserve bob': 'abc', 'charge bob': 'aaa' });
  },
);

it('a message is tried again by default, and its retries and its rerun have one key', async () => {
  await using t = await bank();
  const billing = defineAgent({ name: 'billing', actions: { charge: ({ flow }) => t.effect(flow, 'charge') } });
  const shop = defineAgent({ name: 'shop', actions: { sell: ({ send }) => void send(billing, 'ada').charge() } });
  t.mesh.agents.host(billing);
  t.failing.add('charge');
  await t.mesh.agents.host(shop).get('1').sell();
  await t.sim.advance(10_000);
  expect(t.keys()).toEqual({ charge: 'aaaa' });
  t.failing.clear();
  await t.mesh.workflows.select('owed=true').rerun();
  await t.sim.advance(2_000);
  expect([t.keys(), await t.mesh.workflows.list({ owed: true })]).toEqual([{ charge: 'aaaaa' }, []]);
});

it('a long list of undone steps is kept whole', async () => {
  await using t = await bank();
  const names = Array.from({ length: 1_400 }, (_, n) => `a-step-with-a-name-${n}`);
  t.mesh.workflows.define('many', async (flow) => {
    await Promise.all(names.map((name) => t.effect(flow, name, t.failing.size > 0 ? { undo } : {})));
    await t.effect(flow, 'charge');
  });
  t.failing.add('charge');
  const first = await t.mesh.workflows.start('many');
  await expect(first.result()).rejects.toThrow('socket hang up');
  t.failing.clear();
  await (await first.rerun()).result();
  expect(t.keys()).toEqual({ ...Object.fromEntries(names.map((name) => [name, 'ab'])), charge: 'aa' });
});

it('children can be nested deeper than their names would fit into an id', async () => {
  await using t = await bank();
  const down = t.mesh.workflows.define(
    'down',
    async (flow, left: number): Promise<number> => left && 1 + Number(await flow.child('down', left - 1)),
  );
  expect(await (await down.start(20)).result()).toBe(20);
});
