/** A message meets on its host what a plain call meets on its way, and waits where that would be refused. */
import * as v from 'valibot';
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { checkDeploy } from '../../../src/testing.ts';
import { probing, upTo } from './probe.ts';

const ledgerWith = (options: object = {}, broken = new Set<unknown>()) =>
  defineAgent({
    name: 'ledger',
    retryMessages: { retries: 0 },
    idleMs: 1_000,
    state: { items: [] as unknown[] },
    actions: {
      add({ state }, item: unknown) {
        if (broken.has(item)) throw new Error(`Cannot add ${item}.`);
        state.items.push(item);
      },
      async hold({ state, flow }, item: unknown) {
        const seen = await flow.step('see', () => item);
        await flow.event('go');
        state.items.push([seen, item, flow.version]);
      },
      mark: ({ state }) => void state.items.push('mark'),
    },
    queries: { all: ({ state }) => state.items },
    ...options,
  });
const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const ledger = ledgerWith();
const onlyNumbers = { methods: { add: { input: v.number() } } };

async function office(options: Parameters<typeof probing>[0] = {}) {
  const scene = await probing(options);
  const { sim, mesh, host, agent } = scene;
  mesh.health();
  return {
    ...scene,
    deploy: (...given: Parameters<typeof ledgerWith>) => host.agents.host(ledgerWith(...given), { replace: true }),
    sendAll: (from: string, items: unknown[], subject?: string) =>
      agent(from, ({ send }) => items.map((item) => send(ledger, 'all').add(item))).run(undefined, { subject }),
    async items(afterMs = 2_000) {
      await sim.advance(afterMs);
      return mesh.agents.get(ledger, 'all').all();
    },
    open: async () => (await mesh.workflows.list({ agent: 'ledger/all', open: true })).toReversed(),
    async findings(afterMs = 30_000) {
      await sim.advance(afterMs);
      return mesh.health().findings.map(({ check, found, advice }) => `${check}: ${found}. ${advice}`);
    },
  };
}

it('a message that the schema refuses holds up only its sender, until fitting code arrives', async () => {
  await using scene = await office({ nodes: 2 });
  const { mesh, deploy, sendAll, items, open, findings } = scene;
  deploy(onlyNumbers);
  await sendAll('a', [1, 'two', 3]);
  await sendAll('b', [4]);
  expect(await items()).toEqual([1, 4]);
  const running = await mesh.agents.get(ledger, 'all').hold.start(5);
  await sendAll('b', [6]);
  const [stuck, ...others] = await open();
  expect(others.map(({ delay }) => delay?.run)).toEqual([stuck?.id, undefined, running.id]);
  expect(await findings()).toEqual([expect.stringMatching(/^runs: .*Deploy code.*Expected number/)]);

  const problemsOf = async (options: object) =>
    (await checkDeploy(mesh, (next: Mesh) => void next.agents.host(ledgerWith(options)))).problems.map(({ id }) => id);
  expect(await problemsOf({})).toEqual([]);
  expect(await problemsOf(onlyNumbers)).toEqual([stuck?.id]);
  expect(await problemsOf({ methods: { add: { input: v.string() } } })).toHaveLength(2);

  deploy();
  expect(await items(5_000)).toEqual([1, 4]);
  await running.signal('go');
  expect((await items()).filter((item) => item !== 6)).toEqual([1, 4, [5, 5, 1], 'two', 3]);
  expect(await findings()).toEqual([]);
});

it('a message waits for its kind, for an agent that can start and for its method, or is cancelled', async () => {
  await using scene = await office();
  const { mesh, deploy, agent, sendAll, items, open, findings } = scene;
  await agent('a', ({ send }) => send<typeof ledger>('ledger', 'all').mark()).run();
  await sendAll('a', [1]);
  expect(await findings(90_000)).toEqual([expect.stringMatching(/ledger/)]);
  deploy({ local: () => Promise.reject(new Error('No database.')) });
  expect((await findings()).join()).toMatch(/wakes: .*No database/);
  const add = ({ state }: { state: { items: unknown[] } }, item: unknown) => state.items.push(item);
  deploy({ actions: { add }, metadata: () => ({ isLedger: true }) });
  expect(await findings()).toEqual([expect.stringMatching(/no action 'mark'/)]);
  expect((await mesh.agents.find({ kind: 'ledger', custom: { isLedger: true } })).agents).toHaveLength(1);
  await mesh.workflows.get(`${(await open())[0]?.id}`).cancel();
  expect(await items()).toEqual([1]);
});

it('a message keeps what its schema made of it and its version through a deploy, and has the retention of its kind', async () => {
  await using scene = await office({ replay: true });
  const { sim, mesh, deploy, agent, items, open } = scene;
  let serial = 0;
  const kept = { keepMs: 60_000, migrate: (state: object) => state };
  deploy({ ...kept, stateVersion: 2, methods: { hold: { input: v.optional(v.number(), () => ++serial) } } });
  const first = serial + 1;
  await agent('a', ({ send }) => send(ledger, 'all').hold(undefined)).run();
  await sim.advance(3_000);
  deploy({ ...kept, stateVersion: 3, methods: { hold: { input: v.string() } } });
  await mesh.workflows.get(`${(await open())[0]?.id}`).signal('go');
  expect(await items()).toEqual([[first, first, 2]]);
  await sim.advance(70_000);
  await agent('b', () => 0).run();
  expect(await mesh.workflows.list({ agent: 'ledger/all' })).toEqual([]);
});

it('a failed message stays, and health names it, until it is run again or deleted', async () => {
  await using scene = await office();
  const { mesh, deploy, agent, sendAll, items, findings } = scene;
  const broken = new Set([1, 2]);
  deploy({ keepMs: 60_000, methods: { add: { input: v.pipe(v.string(), v.transform(Number)) } } }, broken);
  await sendAll('a', ['1', '2', '3']);
  await expect(agent('b', ({ flow }) => flow.call(ledger, 'all').add('1')).run()).rejects.toThrow('Cannot add 1');
  const [first = ''] = await findings(120_000);
  expect(first).toMatch(/^messages: .* and 1 more have failed.*Cannot add 1/);
  const advised = mesh.workflows.select(`${/rerun --where (.*?) --again --dry-run/.exec(first)?.[1]}`);
  expect(await advised.rerun({ again: true, dryRun: true })).toMatchObject({ done: 2, skipped: 0 });
  broken.clear();
  await mesh.workflows.get(`${/workflows rerun (.*?)'/.exec(first)?.[1]}`).rerun();
  const [second = ''] = await findings();
  await mesh.workflows.get(`${/workflows delete (.*?)'/.exec(second)?.[1]}`).delete();
  expect([await findings(), await items()]).toEqual([[], [3, 1]]);
});

it.each(['reject', 'wait'] as const)('a limit that would %s delays messages, and nobody else', async (whenExceeded) => {
  await using scene = await office();
  const { mesh, deploy, sendAll, items, open } = scene;
  deploy();
  const limit = { id: 'adds', agent: { kind: 'ledger' }, method: 'add', scope: 'node', whenExceeded } as const;
  mesh.infrastructure.rateLimiter({ ...limit, requestsPerSecond: 0.1, burst: 1 });
  await sendAll('a', upTo(3));
  expect(await items(1_500)).toEqual([0]);
  expect((await open()).map(({ delay }) => delay?.kind)).toEqual(['limit', 'queued']);
  await mesh.agents.get(ledger, 'all').mark();
  expect(await items(15_000)).toEqual([0, 'mark', 1]);
  expect(await items(15_000)).toEqual([0, 'mark', 1, 2]);
});

it('failed messages open a breaker, and the later ones wait until it has closed', async () => {
  await using scene = await office();
  const { sim, mesh, deploy, sendAll, items } = scene;
  const broken = new Set(upTo(5));
  deploy({}, broken);
  const options = { agent: 'ledger/all', method: 'add', failureThreshold: 2, recoveryTimeMs: 10_000 };
  const breaker = mesh.infrastructure.circuitBreaker(options);
  await sendAll('a', upTo(5));
  await sim.advance(2_000);
  expect(breaker.state()).toBe('open');
  broken.clear();
  expect([await items(), await items(20_000), breaker.state()]).toEqual([[], [2, 3, 4], 'closed']);
});

it.each([
  ['turns', ['a', 'b', 'd', 'c']],
  ['arrival', ['a', 'b', 'c', 'd']],
])('the messages of subjects run by %s', async (order, expected) => {
  await using scene = await office();
  const { mesh, deploy, sendAll, items } = scene;
  deploy({ order });
  await sendAll('a', [0], 'ada');
  await items();
  const running = await mesh.agents.get(ledger, 'all').hold.start(0);
  for (const [from, subject] of Object.entries({ a: 'ada', b: 'ada', c: 'ada', d: 'bob' }))
    await sendAll(from, [from], subject);
  await running.signal('go');
  expect((await items()).slice(2)).toEqual(expected);
});

it('the check of a deploy tries delayed messages', async () => {
  await using scene = await office();
  const { mesh, deploy, agent } = scene;
  deploy();
  await agent('a', ({ send }) => send(ledger, 'all').add('one', { delayMs: 60_000 })).run();
  const check = (options: object) => checkDeploy(mesh, (next: Mesh) => void next.agents.host(ledgerWith(options)));
  expect(await check({})).toMatchObject({ runs: 1, broken: 0 });
  expect((await check(onlyNumbers)).problems[0]?.message).toMatch('Expected number');
  expect((await check({ actions: { other() {} } })).problems[0]?.message).toMatch("no action 'add'");
});

it('a message whose step finds no room goes on when there is some', async () => {
  await using scene = await probing({ nodes: [{ coordination: { quotaBytes: 2 ** 20 }, logger: quiet }] });
  const { sim, mesh, probe, codes, agent, runsOf } = scene;
  await mesh.coordination.map('ballast').set('a', 'a'.repeat(800_000));
  codes['b'] = async ({ flow, state }) => {
    state.count = (await flow.step('grow', () => 'b'.repeat(850_000))).length;
  };
  await agent('a', ({ send }) => send(probe, 'b').run()).run();
  await sim.advance(120_000);
  expect(await runsOf('b')).toMatchObject([{ state: 'running' }]);
  await mesh.coordination.map('ballast').delete('a');
  await sim.advance(120_000);
  expect(await mesh.agents.get(probe, 'b').count()).toBe(850_000);
});
