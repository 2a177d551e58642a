/** Chains of calls in whole meshes: what continues one, what limits and stops it, and when health names it. */
import { describe, expect, onTestFinished, test } from 'vitest';
import {
  type ChainLimits,
  defineAgent,
  isNonRetryable,
  type Mesh,
  type MeshFlow,
  type SendOptions,
} from '../../../src/index.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { defineWorkflow, member, type Script } from '../../contract/agent/member.ts';

const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

async function simulate(nodes: readonly SimulatedNodeOptions[] = [{}]) {
  const sim = await simulateMesh({ nodes: nodes.map((node) => ({ ...node, logger })), validators: 1, seed: 1 });
  onTestFinished(() => sim.stop());
  return { sim, mesh: sim.nodes[0] as Mesh };
}

interface Talk {
  readonly turns?: number;
  readonly delayMs?: number;
  readonly sleepMs?: number;
  readonly listeners?: number;
}

/** Hosts agents that pass a message on until it has no turns left. `heard` has each run whose code has begun. */
function bots(hosts: readonly Mesh[], options: { chain?: ChainLimits; home?: 'byKey'; eager?: boolean } = {}) {
  const heard = new Set<string>();
  const bot = defineAgent({
    name: 'bot',
    ...options,
    actions: {
      async hear({ flow, send, key }, talk: Talk) {
        const { turns = 1e9, delayMs, sleepMs, listeners = 1 } = talk;
        heard.add(flow.id);
        if (sleepMs !== undefined) await flow.sleep(sleepMs);
        const home = key.startsWith('east') ? 'west' : 'east';
        for (let index = 0; index < listeners && turns > 0; index++)
          send(bot, `${home}/${index}`).hear({ ...talk, turns: turns - 1 }, { delayMs } as SendOptions);
      },
    },
  });
  for (const host of hosts) host.agents.host(bot);
  return { bot, heard, first: (hosts[0] as Mesh).agents.get(bot, 'east/0') };
}

const twoHomes = [{}, { home: 'east' }, { home: 'west' }];
const growing = (mesh: Mesh) => mesh.health().findings.filter(({ check }) => check === 'chains');

describe('the origin', () => {
  async function members(nodes: readonly SimulatedNodeOptions[]) {
    const { sim, mesh } = await simulate(nodes);
    const kind = member('member', { home: 'byKey', eager: true });
    for (const host of sim.nodes.slice(1)) {
      host.agents.host(kind);
      defineWorkflow(host, 'chore');
    }
    await sim.advance(8_000);
    return { sim, mesh, agent: (key: string) => mesh.agents.get(kind, key) };
  }

  test('follows every way of asking, across nodes and homes', async () => {
    const { sim, mesh, agent } = await members(twoHomes);
    await agent('east/reader').act([['subscribe', 'member/west/f/news']]);
    await agent('west/b').act([]);
    await sim.advance(2_000);
    const ways: ((rest: Script) => Script)[] = [
      (rest) => [['call', 'member/west/b', rest]],
      (rest) => [['call', 'member/east/asleep', rest]],
      (rest) => [['send', 'member/west/c', rest, { delayMs: 1_000 }]],
      (rest) => [['child', 'chore', rest]],
      (rest) => [['ask', { 'member/east/d': rest }]],
      (rest) => [['flow.call', 'member/west/f', rest]],
      (rest) => [['announce', rest]],
    ];
    const first = await agent('east/a').act.start(ways.reduceRight<Script>((rest, way) => way(rest), [['fail', 'no']]));
    await sim.advance(10_000);
    const tree = await mesh.workflows.tree(first.id);
    expect(tree.runs.map(({ level }) => level)).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    expect(tree.runs[7]).toMatchObject({ state: 'failed', error: 'no' });
    const last = mesh.workflows.get(tree.runs[7]!.id);
    expect(await mesh.workflows.tree(last.id)).toEqual(tree);
    expect(await first.status()).not.toHaveProperty('origin');
    for (const run of [last, await last.rerun()])
      expect(await run.status()).toMatchObject({ origin: first.id, depth: 7, askedBy: tree.runs[6]!.id });
  });

  test('does not cross a link', async () => {
    const grant = { agents: [{ prefix: 'member/', methods: ['act'] }] };
    const { sim, mesh, agent } = await members([{}, { zone: 'east', link: { grant } }, { home: 'west' }]);
    await agent('east/a').act([
      ['call', 'member/west/b', []],
      ['flow.call', 'member/west/b', []],
    ]);
    await sim.advance(1_000);
    const runs = await mesh.workflows.list({ agent: 'member/west/b' });
    expect(runs.map(({ origin }) => origin)).toEqual([undefined, undefined]);
  });
});

test('a tree is bounded, and copes with runs that are gone or hidden', async () => {
  const { sim, mesh } = await simulate();
  const { first, heard } = bots([mesh]);
  await first.hear({ turns: 4, delayMs: 10 });
  await sim.advance(1_000);
  const [a, b, c, d, e] = heard as unknown as [string, string, string, string, string];
  const cut = await mesh.workflows.tree(e, { limit: 2 });
  expect(cut).toMatchObject({ hasMore: true, runs: [{ id: a }, { id: b }, { id: e, level: 0, askedBy: d }] });
  const seen = await mesh.workflows.tree(b, { limit: 2, isVisible: (id) => id === b || id === d });
  expect(seen).toMatchObject({ hasMore: false, runs: [{ id: b }, { id: d }] });
  for (const hidden of [a, c, e]) expect(JSON.stringify(seen)).not.toContain(hidden);
  for (const id of [a, c]) await mesh.workflows.get(id).delete();
  expect(await mesh.workflows.tree(a)).toMatchObject({ origin: a, runs: [{ id: b }, { id: d }, { id: e, level: 1 }] });
  await expect(mesh.workflows.tree('none')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

describe('a limit', () => {
  test.each([{}, { delayMs: 1_000 }, { sleepMs: 1_000 }])(
    'ends a loop with %o, and lets a rerun through',
    async (talk) => {
      const { sim, mesh } = await simulate();
      const { first, heard } = bots([mesh], { chain: { maxDepth: 3 } });
      await first.hear(talk);
      await sim.advance(10_000);
      expect(heard.size).toBe(4);
      const [failed] = await mesh.workflows.list({ owed: true });
      const run = mesh.workflows.get(failed!.id);
      const error = await run.result().catch((thrown) => thrown);
      expect(error.cause).toMatchObject({ code: 'CHAIN_LIMIT', limit: 'maxDepth' });
      expect(isNonRetryable(error)).toBe(true);
      await (await run.rerun()).result();
      await sim.advance(5_000);
      expect(heard.size).toBe(5);
    },
  );

  test('counts the calls in each home, also across a crash', async () => {
    const { sim } = await simulate(twoHomes);
    const options = { chain: { maxCalls: 7 }, home: 'byKey', eager: true } as const;
    const { bot, first, heard } = bots(sim.nodes.slice(1), options);
    await sim.advance(8_000);
    await first.hear({ listeners: 2, delayMs: 1_000 });
    await sim.advance(2_500);
    expect(heard.size).toBeLessThan(15);
    sim.crash(sim.nodes[2]!);
    (await sim.restart(sim.nodes[2]!)).agents.host(bot);
    await sim.advance(60_000);
    expect(heard.size).toBe(1 + 7 + 7);
  });

  test.each(['caller', 'callee'])('of the %s counts messages, plain calls, starts and children', async (who) => {
    const { mesh } = await simulate();
    const limitOf = (one: string) => (one === who ? { chain: { maxCalls: 4 } } : {});
    const { bot, first, heard } = bots([mesh], { ...limitOf('callee'), eager: true });
    const job = mesh.workflows.define('job', (flow) => void heard.add(flow.id), limitOf('callee'));
    const code = async (flow: MeshFlow) => {
      const ways = [
        () => flow.call(bot, 'east/0').hear({ turns: 0 }),
        () => flow.step('call', () => first.hear({ turns: 0 }), { retries: 3 }),
        () => flow.step('start', async () => (await job.start()).result()),
        () => flow.child('job'),
      ];
      const outcomes = [];
      for (const ask of [...ways, ...ways]) outcomes.push(await ask().then(() => 'done', isNonRetryable));
      return outcomes;
    };
    const run = await mesh.workflows.define('boss', code, limitOf('caller')).start();
    expect(await run.result()).toEqual(['done', 'done', 'done', 'done', true, true, true, true]);
    expect(heard.size).toBe(4);
    expect((await mesh.workflows.tree(run.id)).runs).toHaveLength(9);
  });

  test('is never reached by work that rests', async () => {
    const { sim, mesh } = await simulate();
    const chain = { maxDepth: 2, maxCalls: 2 };
    const { bot, first, heard } = bots([mesh], { chain });
    const code = async (flow: MeshFlow, left: number) => {
      await flow.call(bot, 'other').hear({ turns: 0 });
      await flow.sleep(60_000);
      await flow.step('call', () => mesh.agents.get(bot, 'other').hear({ turns: 0 }));
      if (left > 0) await flow.continueAsNew(left - 1);
    };
    await mesh.workflows.define('daily', code, { chain }).start(4);
    await first.hear({ turns: 4, delayMs: 60_000 });
    await first.hear({ turns: 4, sleepMs: 60_000 }, { timeoutMs: 100_000 });
    await sim.advance(600_000);
    expect(await mesh.workflows.list({ state: 'failed' })).toEqual([]);
    expect(heard.size).toBe(10 + 5 + 5);
  });

  test.each([{}, { maxDepth: 0 }, { maxCals: 3 }, 5] as ChainLimits[])('of %o is refused', async (chain) => {
    const { mesh } = await simulate();
    expect(() => mesh.workflows.define('job', quiet, { chain })).toThrow(/chain/);
    expect(() => bots([mesh], { chain })).toThrow(/chain/);
  });
});

describe('a stop', () => {
  test('ends a loop with a backlog and retries, as part of cancelling by origin', async () => {
    const { sim, mesh } = await simulate();
    let paid = 0;
    const bot = defineAgent({
      name: 'bot',
      retryMessages: { retries: 100, backoffMs: 100 },
      actions: {
        async hear({ flow, key }) {
          await flow.step('pay', () => void paid++);
          await flow.sleep(1_000);
          for (const other of ['ada', 'bo']) await flow.send(bot, other).hear();
          if (key === 'bo') throw new Error('no');
        },
      },
    });
    const { id } = await mesh.agents.host(bot).get('ada').hear.start();
    await sim.advance(6_000);
    await mesh.workflows.select({ origin: id }).cancel({ perSecond: 2 });
    const paidAtStop = paid;
    await sim.advance(20_000);
    expect(paid).toBe(paidAtStop);
    expect(await mesh.workflows.list({ open: true })).toEqual([]);
  });

  test('reaches messages that are delayed or on their way to another home, and spares other chains', async () => {
    const { sim, mesh } = await simulate(twoHomes);
    const { first, heard } = bots(sim.nodes.slice(1), { home: 'byKey' });
    await sim.advance(8_000);
    const runs = [await first.hear.start({ delayMs: 5_000 }), await first.hear.start({ delayMs: 60_000 })];
    await first.hear({ delayMs: 10_000, turns: 1 });
    await sim.advance(7_000);
    for (const { id } of runs) await mesh.workflows.stopChain(id);
    expect(heard.size).toBe(4);
    await sim.advance(70_000);
    expect(heard.size).toBe(5);
    expect(await mesh.workflows.list({ state: 'cancelled' })).toHaveLength(2);
    expect(await mesh.workflows.list({ owed: true })).toEqual([]);
    expect(await mesh.workflows.tree(runs[0]!.id)).toMatchObject({ isStopped: true });
  });

  test('cancels calls and children, but not those of an undo, or of a later run with the same id', async () => {
    const { sim, mesh } = await simulate();
    const { bot, first, heard } = bots([mesh], { eager: true });
    mesh.workflows.define('job', (flow) => void heard.add(flow.id));
    const boss = mesh.workflows.define('boss', async (flow) => {
      await flow.step('pay', quiet, { undo: () => first.hear({ turns: 0 }) });
      await flow.sleep(60_000);
      await Promise.any([
        flow.step('call', () => first.hear({ turns: 0 })),
        flow.call(bot, 'other').hear({ turns: 0 }),
        flow.child('job'),
      ]);
    });
    const run = await boss.start(undefined, { id: 'nightly' });
    await mesh.workflows.stopChain('nightly');
    await expect(run.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
    expect(heard.size).toBe(1);
    expect(await mesh.workflows.list({ state: 'cancelled' })).toHaveLength(3);
    await run.delete();
    await sim.advance(1_000);
    await (await boss.start(undefined, { id: 'nightly' })).result();
  });
});

describe('health', () => {
  test('names a ping-pong without a backlog, until it is stopped', async () => {
    const { sim, mesh } = await simulate();
    const { id } = await bots([mesh]).first.hear.start({ delayMs: 2_000 });
    await sim.advance(180_000);
    expect(growing(mesh)[0]?.advice).toContain(`quorate workflows cancel --where origin=${id}`);
    await mesh.workflows.stopChain(id);
    await sim.advance(60_000);
    expect(growing(mesh)).toEqual([]);
  });

  test('is silent about a long fan-out, and about a talk that ends', async () => {
    const { sim, mesh } = await simulate();
    const { bot, first } = bots([mesh]);
    await first.hear({ turns: 60, delayMs: 1_000 });
    const fanOut = mesh.workflows.define('fan-out', async (flow) => {
      for (let index = 1; index <= 60; index++)
        await flow
          .send(bot, 'other')
          .hear({ turns: 2 })
          .then(() => flow.sleep(3_000));
    });
    const run = await fanOut.start();
    for (let looks = 0; looks < 20; looks++) {
      await sim.advance(10_000);
      expect(growing(mesh)).toEqual([]);
    }
    expect((await mesh.workflows.tree(run.id)).runs).toHaveLength(181);
  });
});
