/** What health says of work that halts without an error, and of slow work that does not, in a simulated mesh. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { figures, type Now } from '../../../src/node/telemetry/figures.ts';
import { simulateMesh } from '../../../src/testing.ts';

const [minute, hour] = [60_000, 3_600_000];
const never = () => new Promise<never>(() => {});

async function start() {
  const lines: string[] = [];
  const keep = (text: string) => void lines.push(text);
  const logger = { debug() {}, info() {}, warn: keep, error: keep };
  const sim = await simulateMesh({ nodes: [{ logger }], skipIdle: true });
  const mesh = sim.nodes[0] as Mesh;
  const told: string[] = [];
  mesh.on('health', ({ finding, ended }) => void (finding.check === 'halted' && !ended && told.push(finding.found)));
  mesh.health();
  const finding = () => mesh.health().findings.find(({ check }) => check === 'halted');
  const causes = () => finding()?.halted?.map(({ sort, name, count }) => `${sort} ${name} ${count}`) ?? [];
  const takes = (ms: number) => sim.advance(ms).then(() => 0);
  return { sim, mesh, lines, told, finding, causes, takes, [Symbol.asyncDispose]: () => sim.stop() };
}

it('names 40 hung steps as one cause within three minutes, in health and once in the log, until they go on', async () => {
  await using all = await start();
  const { sim, mesh, lines, told, finding, causes } = all;
  const provider = Promise.withResolvers<void>();
  const pay = mesh.workflows.define('pay', (flow, n: number) =>
    flow.step('bank', () => (n ? provider.promise : undefined)),
  );
  await (await pay.start(0)).result();
  for (let n = 1; n <= 40; n++) await pay.start(n, { id: `pay-${n}` });
  await sim.advance(110_000);
  expect(told).toEqual([]);
  await sim.advance(minute);
  expect(causes()).toEqual(['step pay 40']);
  expect(finding()?.found).toMatch(/^40 runs of pay \(such as 'pay-1'\) have been in step 'bank' for up to 2 min/);
  expect(finding()?.advice).toContain('quorate workflows cancel --where workflow=pay halted=true');
  expect(lines).toEqual([expect.stringMatching(/^Work is halted: 40 runs of pay/)]);
  const gauge = figures.find(({ name }) => name === 'quorate.halted.age');
  expect(gauge?.read?.({ health: mesh.health() } as Now)).toEqual([
    [expect.closeTo(160, -1.5), { 'quorate.sort': 'step', 'quorate.name': 'pay' }],
  ]);
  provider.resolve();
  await sim.advance(20_000);
  expect(finding()).toBeUndefined();
  expect(told).toHaveLength(1);
});

it('selects with halted=true the runs that hang on any node, and none that is only slow in the same step', async () => {
  const sim = await simulateMesh({ nodes: 3, skipIdle: true });
  await using _ = { [Symbol.asyncDispose]: () => sim.stop() };
  const [mesh, ...hosts] = sim.nodes;
  for (const { workflows } of hosts)
    workflows.define('job', (flow, how: string) =>
      flow.step('work', () => (how === 'quick' ? 0 : never()), how === 'meant' ? { timeoutMs: hour } : {}),
    );
  await (await mesh.workflows.start('job', 'quick', { id: 'quick' })).result();
  const hung = Array.from({ length: 150 }, (_, at) => `hung-${at}`);
  await Promise.all(hung.map((id) => mesh.workflows.start('job', 'hangs', { id })));
  await mesh.workflows.start('job', 'meant', { id: 'meant' });
  const count = async (terms: string) => (await mesh.workflows.select(terms).count()).total;
  expect(await count('halted=true')).toBe(0);
  await sim.advance(3 * minute);
  await mesh.workflows.start('job', 'hangs', { id: 'young' });
  expect([await count('halted=true'), await count('halted=false'), await count('halted!=false')]).toEqual([
    150, 3, 150,
  ]);
  const first = await mesh.workflows.select('workflow=job halted=true').cancel();
  expect(await count(`change=${first.id} halted=true state=undoing`)).toBe(150);
  await sim.advance(10_000);
  await mesh.workflows.select('workflow=job halted=true').cancel();
  const { items } = await mesh.workflows.select('open=true').page();
  expect(items.map(({ id }) => id)).toEqual(['young', 'meant']);
});

it('lets a step take its time while it writes to a stream, and names it once it stops', async () => {
  await using all = await start();
  const { sim, mesh, told, causes, takes } = all;
  async function* tokens(count: number) {
    for (let at = 0; at < count; at++) yield takes(30_000).then(() => at);
    if (count > 0) await never();
  }
  const answer = mesh.workflows.define('answer', (flow, count: number) =>
    flow.step('model', () => mesh.streams.get('tokens').pipeFrom(tokens(count))),
  );
  await (await answer.start(0)).result();
  await answer.start(20);
  await sim.advance(11 * minute);
  expect(told).toEqual([]);
  await sim.advance(2 * minute);
  expect(causes()).toEqual(['step answer 1']);
});

it('remembers a slow run behind many quick ones', async () => {
  await using all = await start();
  const { mesh, told, takes } = all;
  const report = mesh.workflows.define('report', (flow, ms: number) => flow.step('build', () => takes(ms)));
  for (const ms of [10 * minute, ...Array<number>(60).fill(1), 15 * minute]) await (await report.start(ms)).result();
  expect(told).toEqual([]);
});

it('lets a step that is always slow take its time, also after a deploy, and names it at three times that', async () => {
  await using all = await start();
  const { sim, mesh, lines, takes } = all;
  const define = ({ workflows }: Mesh) =>
    workflows.define('train', async (flow, ms: number) => {
      await flow.step('load', () => 0);
      await flow.step(`fit ${ms}`, () => takes(ms));
    });
  const first = define(mesh);
  for (const ms of [50 * minute, 2 * hour]) await (await first.start(ms)).result();
  const second = define(await sim.restart(mesh));
  await (await second.start(5 * hour)).result();
  await second.start(100 * hour);
  await sim.advance(14 * hour);
  expect(lines).toEqual([]);
  await sim.advance(hour + 10 * minute);
  expect(lines).toEqual([expect.stringMatching(/^Work is halted: 1 run of train .* where 5 h is usual/)]);
});

it('says nothing of sleeps, approvals, events, pauses, retries, children, timeouts and delayed tasks', async () => {
  await using all = await start();
  const { sim, mesh, told } = all;
  const waits = {
    sleep: (flow) => flow.sleep(9 * hour),
    approval: (flow) => flow.approve('ok'),
    event: (flow) => flow.event('paid'),
    child: (flow) => flow.child('wait', 'sleep'),
    timeout: (flow) => flow.step('work', never, { timeoutMs: 9 * hour }),
    retry: (flow) => flow.step('work', () => Promise.reject(new Error('no')), { retries: 9, backoffMs: 9 * hour }),
    none: () => 0,
  } satisfies Record<string, Parameters<Mesh['workflows']['define']>[1]>;
  const wait = mesh.workflows.define('wait', async (flow, how: keyof typeof waits) => {
    await flow.step('work', () => 0);
    await waits[how](flow);
  });
  for (const how of Object.keys(waits)) await wait.start(how as keyof typeof waits);
  await (await wait.start('none')).pause();
  await mesh.coordination.tasks('later').add({ input: 1, delayMs: 9 * hour });
  await mesh.coordination.tasks('paused').pause();
  await mesh.coordination.tasks('paused').add({ input: 1 });
  const asking = mesh.coordination.tasks('asking');
  void asking.work((task) => task.askHuman('May I?'));
  await asking.add([{ input: 1 }, { input: 2 }]);
  await sim.advance(hour + 10 * minute);
  expect(told).toEqual([]);
});

it('says nothing of tasks that a rate limit holds back', async () => {
  await using all = await start();
  const limited = all.mesh.coordination.tasks('limited', { perGroup: { requestsPerSecond: 0.001 } });
  void limited.work(() => 0);
  await limited.add(Array.from({ length: 20 }, (_, input) => ({ input, group: 'a' })));
  await all.sim.advance(4 * minute);
  expect(all.told).toEqual([]);
});

it('names a queue that keeps growing, and many failed tasks until they are retried', async () => {
  await using all = await start();
  const { sim, mesh, takes } = all;
  const found = () => mesh.health().findings.map(({ check, found: text }) => `${check}: ${text}`);
  const [slow, failing] = [mesh.coordination.tasks('slow'), mesh.coordination.tasks('mail')];
  const twenty = Array.from({ length: 20 }, (_, input) => ({ input, attempts: 1 }));
  void slow.work(() => takes(5_000));
  let isDown = true;
  void failing.work(() => (isDown ? Promise.reject(new Error('503')) : 0));
  await sim.advance(20_000);
  await failing.add(twenty);
  for (let step = 0; step < 8; step++) await slow.add(twenty).then(() => sim.advance(10_000));
  expect(found().sort()).toEqual([
    expect.stringMatching(/^backlog: the queue 'slow' keeps growing/),
    "tasks: in the last 5 min, 20 tasks of the queue 'mail' have failed for good",
  ]);
  isDown = false;
  for (const { key } of await Array.fromAsync(failing.list())) await failing.retry(key);
  await sim.advance(minute);
  expect(found()).toEqual([]);
});

it('names a hung undo, a cancelled step that goes on, and code that waits outside of a step', async () => {
  await using all = await start();
  const { sim, mesh, causes, told } = all;
  const book = mesh.workflows.define('book', async (flow) => {
    await flow.step('reserve', () => 0, { undo: never });
    throw new Error('sold out');
  });
  const settle = mesh.workflows.define('settle', (flow) => flow.step('bank', never));
  const mail = mesh.agents.host(
    defineAgent({ name: 'mail', actions: { send: (_, hangs: boolean) => (hangs ? never() : 0) } }),
  );
  await mail.get('ada').send(false);
  await book.start();
  await sim.advance(30_000);
  const settling = await settle.start();
  await sim.advance(30_000);
  await settling.cancel();
  await mail.get('ada').send.start(true);
  await sim.advance(3 * minute);
  expect(causes()).toEqual(['undo book 1', 'cancel settle 1', 'code mail.send 1']);
  // Each new cause is told, although the finding goes on.
  expect(told).toHaveLength(3);
  await settling.cancel();
  await sim.advance(20_000);
  expect(causes()).toEqual(['undo book 1', 'code mail.send 1']);
});

it('names a hung onDelete', async () => {
  await using all = await start();
  const { sim, mesh, causes } = all;
  const users = mesh.agents.host(
    defineAgent({ name: 'user', state: { n: 0 }, actions: { add: ({ state }) => ++state.n }, onDelete: never }),
  );
  await users.get('ada').add();
  await mesh.agents.delete('user/ada');
  await sim.advance(hour + 10 * minute);
  expect(causes()).toEqual(['code user.onDelete 1']);
});

it('names a queue without a worker, and not one whose worker is busy with a long backlog', async () => {
  await using all = await start();
  const { sim, mesh, finding, causes, takes } = all;
  const [busy, lonely] = [mesh.coordination.tasks('busy'), mesh.coordination.tasks('invoices')];
  void busy.work(() => takes(4 * minute));
  for (const queue of [busy, lonely]) await queue.add(Array.from({ length: 200 }, (_, input) => ({ input })));
  await sim.advance(150_000);
  expect(causes()).toEqual(['queue invoices 200']);
  expect(finding()?.advice).toContain('quorate tasks pause invoices');
  void lonely.work(() => 0);
  await sim.advance(20 * minute);
  expect(causes()).toEqual([]);
});

it('names a silent task by what is usual in its queue, and not one that tells of its progress', async () => {
  await using all = await start();
  const { sim, mesh, causes, takes } = all;
  const queue = mesh.coordination.tasks<number[]>('render');
  void queue.work(
    async (task) => {
      for (const minutes of task.input) await takes(minutes * minute).then(() => task.progress(minutes));
    },
    { concurrency: 3 },
  );
  await queue.add({ key: 'first', input: [3, 0] });
  await queue.result('first');
  await queue.add([{ input: [8, 8, 8] }, { key: 'hung', input: [999] }]);
  await sim.advance(8.5 * minute);
  expect(causes()).toEqual([]);
  await sim.advance(minute);
  expect(causes()).toEqual(['task render 1']);
  await queue.cancel('hung');
  await sim.advance(30_000);
  expect(causes()).toEqual([]);
});

it('names a schedule that its very first run blocks, and not one whose run waits for an approval', async () => {
  await using all = await start();
  const { sim, mesh, causes } = all;
  mesh.workflows.define('sync', (flow) => flow.step('fetch', never));
  mesh.workflows.define('review', (flow) => flow.approve('ok'));
  for (const workflow of ['sync', 'review'])
    await mesh.schedules.set(`each-${workflow}`, { everyMs: minute, workflow });
  await sim.advance(15 * minute);
  expect(causes()).toEqual(['tick each-sync 1']);
});

it('tells the hub of halted work at a linked site', async () => {
  const quiet = { logLevel: 'error' } as const;
  await using sim = await simulateMesh({
    nodes: [quiet, { ...quiet, mode: 'hybrid', zone: 'shop', link: { grant: {} } }],
  });
  const [hub, shop] = sim.nodes;
  await shop.coordination.tasks('receipts', { scope: 'home' }).add({ input: 1 });
  await sim.advance(4 * minute);
  expect((await hub.links.list()).map(({ troubles }) => troubles)).toEqual([['stuck']]);
  const [{ check, found } = {}] = await hub.links.diagnose('shop');
  expect([check, found]).toEqual(['halted', expect.stringMatching(/next task of the queue '.*receipts'/)]);
});
