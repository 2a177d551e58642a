/** What callers notice when hosts come and go, in each kind of home. */
import { describe, expect, it } from 'vitest';
import { chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { type AgentDefinition, defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { half } from '../seeds.ts';

type Home = 'byKey' | 'spread' | undefined;

/** A caller, and three nodes of one home, of which the first hosts the kind. */
async function meshIn(home: Home) {
  const errors: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const places = { byKey: { mode: 'hybrid', zone: 'east' }, spread: { home: 'east' }, root: {} } as const;
  const host = { logger, ...places[home ?? 'root'] };
  const sim = await simulateMesh({ nodes: [{ logger }, host, host, host], validators: 1 });
  const [caller, third, second, first] = sim.nodes;
  const steps: { readonly action: string; readonly node: Mesh }[] = [];
  const jobOn = (node: Mesh) =>
    defineAgent({
      name: 'job',
      ...(home && { home }),
      state: { done: [] as number[] },
      actions: {
        async work({ flow, state }, ms: number) {
          for (const name of ['ask', 'check']) {
            await flow.step(name, () => {
              steps.push({ action: flow.id, node });
              return sim.advance(ms);
            });
          }
          return state.done.push(ms);
        },
      },
      queries: {
        done: ({ state }) => state.done,
        where: (_, ms: number) => sim.advance(ms).then(() => node.id),
        whereOnce: (_, ms: number) => sim.advance(ms).then(() => node.id),
        viaAction: ({ agents, key }): Promise<number> => agents.get<{ work(ms: number): number }>('job', key).work(4),
      },
      retryQueries: ['where'],
    });
  async function hostOn(node: Mesh, definition: AgentDefinition<unknown, unknown> = jobOn(node)): Promise<void> {
    node.agents.host(definition);
    await sim.advance(1_000);
  }
  await hostOn(first);
  if (home !== undefined) await sim.advance(40_000);
  return {
    sim,
    caller,
    first,
    second,
    third,
    steps,
    hostOn,
    job: (key: string) => caller.agents.get(jobOn(caller), `east/${key}`),
    /** Asks ten times a second until `over` has resolved, and returns the longest wait. */
    async longestWait(ask: () => Promise<unknown>, over: Promise<unknown>): Promise<number> {
      let longestMs = 0;
      const ended = over.then(() => true);
      do {
        const askedAt = sim.now;
        await ask();
        longestMs = Math.max(longestMs, sim.now - askedAt);
      } while (!(await Promise.race([ended, sim.advance(100)])));
      return longestMs;
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}

describe.each(half([undefined, 'byKey', 'spread'] as const, 1))('with home: %s', (home) => {
  it('a draining agent answers queries, and its actions run once and in order', async () => {
    await using all = await meshIn(home);
    const { sim, caller, first, second } = all;
    const ada = all.job('ada');
    await ada.work.start(8_000);
    await all.hostOn(second);
    const stopped = first.stop();
    await sim.advance(1_000);
    await ada.work.start(1);
    expect(await ada.where(0)).toBe(first.id);
    const calls = Promise.all([ada.work(2), caller.call(ada.id, 3, { method: 'work' }), ada.work(4)]);
    const slow = Promise.all([ada.where(15_000), ada.whereOnce(9_000)]);
    expect(await all.longestWait(() => ada.done(), Promise.all([stopped, calls]))).toBeLessThan(1_000);
    expect(await slow).toEqual([second.id, first.id]);
    expect(await ada.done()).toEqual([8_000, 1, 2, 3, 4]);
    expect(all.steps.map(({ node }) => node.id)).toEqual([first.id, ...Array(9).fill(second.id)]);
  });

  it('a query that calls an action of its own agent does not hold up the move', async () => {
    await using all = await meshIn(home);
    const ada = all.job('ada');
    await ada.work.start(3_000);
    await all.hostOn(all.second);
    const drained = all.first.drain();
    expect(await ada.viaAction(undefined, { timeoutMs: 8_000 })).toBe(2);
    await drained;
  });

  it('only a query in retryQueries outlives its host', async () => {
    await using all = await meshIn(home);
    const ada = all.job('ada');
    await ada.work(1);
    const asked = Promise.allSettled([ada.where(2_000), ada.whereOnce(2_000)]);
    await all.hostOn(all.second);
    all.sim.crash(all.first);
    expect(await asked).toMatchObject([{ value: all.second.id }, { reason: { code: 'UNKNOWN_OUTCOME' } }]);
  });

  it('Stop ends the turns of a draining chat, whose last hook runs on the next host', async () => {
    await using all = await meshIn(home);
    const { sim, caller, first, second } = all;
    const signals: AbortSignal[] = [];
    const doStream = async ({ abortSignal }: { abortSignal: AbortSignal }) => {
      signals.push(abortSignal);
      return { stream: new ReadableStream() };
    };
    const model = { specificationVersion: 'v4', provider: 'test', modelId: 'mute', supportedUrls: {}, doStream };
    const chat = defineChat({
      name: 'chat',
      ...(home && { home }),
      settings: () => ({ model: model as never }),
      afterTurn: ({ flow }) => flow.step('bill', () => sim.advance(100)),
    });
    await all.hostOn(first, chat);
    const chats = chatsOf(caller, chat);
    await chats.send('east/ada', 'Tell me a story');
    await all.hostOn(second, chat);
    const stopped = first.stop();
    await sim.advance(1_000);
    const askedAt = sim.now;
    await chats.send('east/ada', 'And another');
    expect((await chats.messages('east/ada')).filter(({ role }) => role === 'user')).toHaveLength(2);
    await chats.stop('east/ada');
    expect(sim.now - askedAt).toBeLessThan(2_000);
    expect(new Set(signals.map(({ aborted }) => aborted))).toEqual(new Set([true]));
    expect(await caller.workflows.list({ agent: 'chat/east/ada', open: true })).toEqual([]);
    await stopped;
  });

  it('busy agents spread to new hosts between actions, and then stay', async () => {
    await using all = await meshIn(home);
    const { sim, first, second, third, steps } = all;
    const jobs = Array.from({ length: 12 }, (_, key) => all.job(`${key}`));
    const lengths = [2_000, 2_001, 2_002];
    const calls = Promise.all(jobs.flatMap((job) => lengths.map((ms) => job.work(ms))));
    await sim.advance(1_000);
    await Promise.all([all.hostOn(second), all.hostOn(third)]);
    const places = () => Promise.all(jobs.map((job) => job.whereOnce(0)));
    expect(await all.longestWait(places, calls)).toBeLessThan(1_000);
    expect(new Set(steps.slice(-jobs.length).map(({ node }) => node.id))).toEqual(
      new Set([first.id, second.id, third.id]),
    );
    for (const [ask, ...others] of Map.groupBy(steps, ({ action }) => action).values())
      expect(others.map(({ node }) => node.id)).toEqual([ask?.node.id]);
    for (const job of jobs) expect(await job.done()).toEqual(lengths);
    const spread = await places();
    await all.longestWait(async () => expect(await places()).toEqual(spread), sim.advance(6_000));
  });
});

const local = () => ({});
const settings = (): never => expect.unreachable();
const job = { name: 'job', queries: { read: () => 1 } };

it.each<[string, boolean, (node: Mesh) => unknown]>([
  ['agents', true, ({ agents }) => agents.host(defineAgent(job))],
  ['agents without rebalance', false, ({ agents }) => agents.host(defineAgent(job), { rebalance: false })],
  ['agents with local', false, ({ agents }) => agents.host(defineAgent({ ...job, local }))],
  ['those with rebalance', true, ({ agents }) => agents.host(defineAgent({ ...job, local, rebalance: true }))],
  ['chats', true, ({ agents }) => agents.host(defineChat({ ...job, settings }))],
  ['chats with local', false, ({ agents }) => agents.host(defineChat({ ...job, settings, local }))],
])('busy %s move to a new host: %s', async (_, moves, hostOn) => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [first, second] = sim.nodes;
  const ids = [...'abcdef'].map((key) => `job/${key}`);
  hostOn(first);
  for (let round = 0; round < 6; round++) {
    await Promise.all(ids.map((id) => first.call(id, undefined, { method: 'read' })));
    if (round === 0) hostOn(second);
    await sim.advance(2_000);
  }
  expect(ids.some((id) => first.registry.lookup(id)?.node === second.id)).toBe(moves);
});

it('a query that ends its hosts fails after three', async () => {
  await using sim = await simulateMesh({ nodes: 5, validators: 1 });
  const [caller, ...hosts] = sim.nodes;
  let crashes = 0;
  const bombOn = (node: Mesh) => {
    const read = (): void => {
      crashes += 1;
      sim.crash(node);
    };
    return defineAgent({ name: 'bomb', queries: { read } });
  };
  for (const host of hosts) host.agents.host(bombOn(host));
  await sim.advance(1_000);
  await expect(caller.agents.get(bombOn(caller), 'a').read()).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' });
  expect(crashes).toBe(3);
});

it('retryQueries takes only queries', () => {
  const define = (retryQueries: unknown) => () =>
    defineAgent({ name: 'job', actions: { pay() {} }, retryQueries: retryQueries as never });
  expect(define(['pay'])).toThrow('is not a query');
  expect(define('pay')).toThrow('must be true, false or a list of queries');
});
