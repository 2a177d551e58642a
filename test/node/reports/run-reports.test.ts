/** What health, the log and the survey say of an application's runs, in a simulated mesh. */
import { expect, it, vi } from 'vitest';
import { surveyOf } from '../../../src/base/reporting/activity.ts';
import { ofOtherNodes } from '../../../src/control/diagnosis/other-nodes.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { HealthWatch } from '../../../src/node/health/health.ts';
import { resolveOptions } from '../../../src/node/resolve-options.ts';
import { LocalRegistry } from '../../../src/protocols/registry/local-registry.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { JournalReducer } from '../../../src/work/workflows/journal/reducer.ts';
import { OwnJournal } from '../../../src/work/workflows/run/own-journal.ts';

async function start(nodes = 1) {
  const lines: { text: string; run?: string; stack?: string; repeated?: number }[] = [];
  const keep = (text: string, data?: object) => void lines.push({ text, ...data });
  const logger = { debug() {}, info() {}, warn: keep, error: keep };
  const sim = await simulateMesh({
    nodes: Array.from({ length: nodes }, (_, at) => ({ logger, release: `v${at + 1}` })),
  });
  return { sim, mesh: sim.nodes[0] as Mesh, lines, [Symbol.asyncDispose]: () => sim.stop() };
}

const times = <T>(length: number, make: (at: number) => Promise<T>) =>
  Promise.allSettled(Array.from({ length }, (_, at) => make(at)));
const sum = (values: readonly number[]) => values.reduce((a, b) => a + b, 0);
const checksOf = (mesh: Mesh) => mesh.health().findings.map(({ check }) => check);
const totalsOf = async (mesh: Mesh) =>
  (await surveyOf(mesh).activity()).kinds.map(({ name, calls, failures }) => [name, sum(calls), sum(failures)]);

function provider(order: number): never {
  throw new Error(`503 for order ${order}`);
}

const till = defineAgent({
  name: 'till',
  retryMessages: { retries: 0 },
  eager: true,
  state: { sold: 0 },
  actions: {
    sell({ state }, error?: string) {
      if (error) throw new Error(error);
      state.sold += 1;
    },
    post({ send }) {
      for (let at = 0; at < 20; at++) send(till, 'b').sell(at === 10 ? 'sold out' : '');
    },
    remind: ({ alarms }) => alarms.set('sale', { delayMs: 1_000, method: 'sell' }),
    slow: ({ flow }) => flow.sleep(5_000),
  },
});

it('tells of one error in 200 runs with a few lines, and with a finding that ends by itself', async () => {
  await using all = await start();
  const { sim, mesh, lines } = all;
  const bill = mesh.workflows.define('bill', (flow, n: number) => flow.step('pay', () => provider(n), { retries: 2 }));
  await times(200, (n) => bill.start(n, { id: `bill-${n}` }));
  await sim.advance(70_000);
  expect(lines.map(({ text, repeated }) => [text, repeated])).toEqual([
    ["Step 'pay' of bill threw: 503 for order #", undefined],
    ['A run of bill failed: 503 for order #', undefined],
    ["Step 'pay' of bill threw: 503 for order #", 590],
    ['A run of bill failed: 503 for order #', 199],
  ]);
  expect(lines[0]).toMatchObject({ run: 'bill-0', release: 'v1', stack: expect.stringContaining('at provider') });
  const found = 'in the last 5 min, 200 runs of bill (v1) failed: 503 for order #';
  expect(mesh.health()).toMatchObject({ ready: true, findings: [{ check: 'failures', found }] });
  await sim.advance(250_000);
  expect(checksOf(mesh)).toEqual([]);
});

it('is silent about routine refusals, and names an outage among them', async () => {
  await using all = await start();
  const { sim, mesh, lines } = all;
  const shop = mesh.agents.host(till).get('a');
  await times(200, (at) => shop.sell(at % 4 === 0 ? 'sold out' : ''));
  await sim.advance(30_000);
  expect([checksOf(mesh), lines]).toEqual([[], []]);
  await times(10, () => shop.sell('the bank is away'));
  expect(mesh.health().findings).toMatchObject([{ about: { sort: 'kind', name: 'till' } }]);
  expect(lines).toMatchObject([{ text: 'A run of till.sell failed: the bank is away' }]);
  expect((await surveyOf(mesh).activity()).errors).toMatchObject([
    { error: 'sold out', count: 50, isTrouble: false },
    { error: 'the bank is away', count: 10, isTrouble: true },
  ]);
});

it('bounds the groups and lines of errors that all differ', async () => {
  await using all = await start();
  const shop = all.mesh.agents.host(till).get('a');
  await times(40, (at) => shop.sell.start(`no Z${'z'.repeat(at)}`));
  await all.sim.advance(1_000);
  expect((await surveyOf(all.mesh).activity()).errors[0]).toMatchObject({ error: 'other errors (Error)', count: 32 });
  expect(all.lines).toHaveLength(9);
});

it('reports brief calls, shared commits, messages and alarms once, and stores the release of their host', async () => {
  await using all = await start(2);
  using apply = vi.spyOn(JournalReducer.prototype, 'apply');
  const shop = (all.sim.nodes[1] as Mesh).agents.host(till).get('a');
  await shop.sell();
  await times(10, (at) => shop.sell(at === 5 ? 'sold out' : ''));
  await shop.post();
  await shop.remind();
  await all.sim.advance(5_000);
  const sent = JSON.stringify(apply.mock.calls.map(([command]) => command));
  expect([sent.includes('journal.record'), sent.includes('"followers":[{')]).toEqual([true, true]);
  expect(await totalsOf(all.mesh)).toEqual([['till', 34, 2]]);
  const { groups } = await all.mesh.workflows.select('kind=till').count({ by: ['release'] });
  expect(groups).toMatchObject([{ values: { release: 'v2' }, count: 34 }]);
});

it('reports a run once, on the node that ends it after a crash', async () => {
  await using all = await start(4);
  const { sim, mesh } = all;
  let executions = 0;
  for (const node of sim.nodes)
    node.workflows.define('nap', async (flow) => {
      executions += 1;
      await flow.sleep(5_000);
      provider(1);
    });
  await sim.advance(1_000);
  await times(12, () => mesh.workflows.start('nap'));
  await sim.advance(2_000);
  sim.crash(sim.nodes[3] as Mesh);
  await sim.advance(20_000);
  expect(executions).toBeGreaterThan(12);
  expect(await totalsOf(mesh)).toEqual([['nap', 12, 12]]);
  expect((await mesh.workflows.select('release=v1,v2,v3').count()).total).toBe(12);
});

it('reports an end whose answer was lost', async () => {
  await using all = await start();
  const { submit } = CommandClient.prototype;
  using ends = vi.spyOn(OwnJournal.prototype, 'withOwnEnd');
  // The answer to a second copy says that the run has no owner any more.
  using _ = vi.spyOn(CommandClient.prototype, 'submit').mockImplementation(async function (
    this: CommandClient,
    ...given
  ) {
    if (given[0].kind === 'journal.append') await submit.apply(this, given);
    return submit.apply(this, given);
  });
  await all.mesh.workflows.define('once', async () => 1).start();
  await all.sim.advance(5_000);
  expect(ends).toHaveBeenCalledOnce();
  expect(await totalsOf(all.mesh)).toEqual([['once', 1, 0]]);
});

it.each([1, 100])('names long retries until they succeed, with %i waiting runs in memory', async (waitingInMemory) => {
  await using all = await start();
  const { sim, mesh } = all;
  let isDown = true;
  const pay = () => isDown && provider(1);
  const bill = mesh.workflows.define('bill', (flow) => flow.step('pay', pay, { retries: 100 }), { waitingInMemory });
  await times(3, () => bill.start());
  await sim.advance(50_000);
  expect(checksOf(mesh)).toEqual([]);
  await sim.advance(30_000);
  expect(mesh.health().findings).toMatchObject([{ found: expect.stringMatching(/^3 runs keep .*'pay' of bill.*503/) }]);
  isDown = false;
  await sim.advance(100_000);
  expect(checksOf(mesh)).toEqual([]);
});

it('names a queue that keeps growing but not a burst, and counts it once for all validators', async () => {
  await using all = await start(3);
  const { sim, mesh } = all;
  const shop = mesh.agents.host(till).get('a');
  await times(70, () => shop.slow.start());
  await sim.advance(30_000);
  expect(checksOf(mesh)).toEqual([]);
  for (let round = 0; round < 7; round++) {
    await times(6, () => shop.slow.start());
    await sim.advance(10_000);
  }
  expect(checksOf(mesh)).toEqual(['backlog']);
  const [kind] = (await surveyOf(mesh).activity()).kinds;
  expect(kind?.backlog.at(-1)).toBeCloseTo(112 - 20, -1);
  expect(kind?.waitMs.at(-2)).toBeGreaterThan(80_000);
  await sim.advance(40_000);
  expect(checksOf(mesh)).toEqual([]);
});

it('counts a backlog of several pages', async () => {
  await using all = await start();
  const job = all.mesh.workflows.define('job', (flow) => flow.step('work', () => all.sim.advance(15_000)), {
    concurrency: 1,
    waitingInMemory: 1,
  });
  await times(40, (at) => all.mesh.workflows.start(`undefined-${at}`));
  await times(300, () => job.start());
  await all.sim.advance(11_000);
  const [inLine, ...unserved] = (await surveyOf(all.mesh).activity()).kinds.map(({ backlog }) => backlog.at(-1));
  expect(unserved).toEqual(Array(40).fill(1));
  expect(inLine).toBe(299);
});

it('merges the findings of other nodes, and names those that do not answer', async () => {
  await using all = await start(4);
  const { sim, mesh } = all;
  await (sim.nodes[1] as Mesh).agents.host(till).get('a').post();
  await (sim.nodes[1] as Mesh).workflows.define('bill', async () => provider(1)).start();
  await sim.advance(12_000);
  sim.pause(sim.nodes[3] as Mesh);
  const asked = await surveyOf(mesh).findings();
  sim.resume(sim.nodes[3] as Mesh);
  const told = (known: ReturnType<Mesh['health']>['findings']) =>
    ofOtherNodes(asked, known, (node) => mesh.membership.nameOf(node)).map(({ found }) => found);
  expect(told(mesh.health().findings)).toEqual([
    'on node-2: in the last 5 min, 1 run of bill (v2) failed: 503 for order #',
    expect.stringMatching(/^no answer from node-4 /),
  ]);
  expect(told([])).toContainEqual(expect.stringMatching(/^on node-2(,| and) node-3: message 'till/));
  expect(
    mesh.membership
      .members()
      .map(({ release }) => release)
      .sort(),
  ).toEqual(['v1', 'v2', 'v3', 'v4']);
  expect(mesh.status().release).toBe('v1');
});

it('covers the runs and the backlog of a home', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu', release: 'v9' }], validators: 1 });
  const [mesh, host] = sim.nodes;
  const desk = defineAgent({
    name: 'desk',
    home: 'byKey',
    actions: { work: ({ flow }, ms: number) => flow.sleep(ms) },
  });
  const ada = host.agents.host(desk).get('eu/ada');
  await ada.work(1);
  await times(4, () => ada.work.start(60_000));
  await sim.advance(15_000);
  const { kinds } = await surveyOf(mesh).activity();
  expect(kinds.map(({ calls, backlog }) => [sum(calls), backlog.at(-1)])).toEqual([[1, 3]]);
  expect((await mesh.workflows.select('release=v9').count()).total).toBe(2);
});

it('logs the alarms of many agents that fail alike with a few lines', async () => {
  await using all = await start();
  const clock = defineAgent({
    name: 'clock',
    actions: { wind: ({ alarms }) => alarms.set('ring', { delayMs: 1_000 }), ring: () => provider(1) },
  });
  const clocks = all.mesh.agents.host(clock);
  await times(10, (at) => clocks.get(`c${at}`).wind());
  await all.sim.advance(55_000);
  expect(all.lines.map(({ text }) => text)).toEqual(['A run of clock.ring failed: 503 for order #']);
});

it('does not answer in the place of a node that has no reports', async () => {
  await using all = await start();
  using _ = vi.spyOn(LocalRegistry.prototype, 'serve').mockReturnValue();
  const { id } = await all.sim.add();
  await all.sim.advance(2_000);
  expect((await surveyOf(all.mesh).activity()).silent).toEqual([
    { node: id, why: expect.stringMatching(/no reports/) },
  ]);
});

it("keeps another node's findings about chains, and those with details that it does not know", async () => {
  await using all = await start(2);
  const chain = { check: 'chains', level: 'warn', found: 'it grows', about: { sort: 'chain', name: 'run-1' } };
  const newer = { check: 'tides', level: 'dire', found: 'it rises', about: { sort: 'sea' }, since: 'noon', more: 1 };
  using _ = vi.spyOn(HealthWatch.prototype, 'once').mockResolvedValue([chain, newer] as never);
  const { nodes } = await surveyOf(all.mesh).findings();
  expect(nodes[0]?.findings).toEqual([chain, { check: 'tides', level: 'warn', found: 'it rises' }]);
});

it('takes the release from the option, or else from the environment', () => {
  expect(resolveOptions({}, { QUORATE_RELEASE: 'shop@1.4+7' }).release).toBe('shop@1.4+7');
  expect(resolveOptions({ release: 'v2' }, { QUORATE_RELEASE: 'a b' }).release).toBe('v2');
  expect(resolveOptions({}, { QUORATE_RELEASE: '' }).release).toBeUndefined();
  expect(() => resolveOptions({}, { QUORATE_RELEASE: 'a b' })).toThrow('QUORATE_RELEASE');
  expect(() => resolveOptions({ release: '' })).toThrow('1 to 64');
});
