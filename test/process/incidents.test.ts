/**
 * Works twelve incidents on three real processes, by the method of the runbook. Health names each fault within five
 * minutes, and each incident takes at most three commands. The faults that take minutes to show begin together.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { surveyOf } from '../../src/base/reporting/activity.ts';
import type { Finding } from '../../src/base/reporting/finding.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { run } from '../cli/ran.ts';
import { type RuntimeFolder, runtimeFolder } from '../cli/runtime-folder.ts';
import { freePort } from '../ports.ts';
import { size } from '../simulation/seeds.ts';
import type { account } from './incidents-app.ts';
import { QuorateProcess } from './quorate-process.ts';
import { commandsIn, enter } from './runbook-page.ts';

const many = size(24, 200);
const noticedWithinMs = 300_000;
const patient = { interval: 1_000, timeout: noticedWithinMs };
const token = 'a-token-for-this-test';
const nodes: QuorateProcess[] = [];
let folder: RuntimeFolder;
let bootstrap: string[];
let url: string;
let mesh: Mesh;
let python: ChildProcess;
let haltedAt: number;

const pathOf = (name: string): string => join(folder.path, name);
const times = <T>(length: number, make: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, at) => make(at)));
const accountOf = (key: string) => mesh.agents.get<typeof account>('account', key);
const tenantOf = (at: number): string => (at % 4 === 0 ? 'bell' : 'acme');
const runs = async (terms: string) => (await mesh.workflows.select(terms).count()).total;
const untilRuns = (terms: string, wanted: number) => expect.poll(() => runs(terms), patient).toBe(wanted);
const queueOf = (name: string) => mesh.coordination.tasks(name);
const tasksOf = async (name: string) => (await mesh.coordination.queues()).find(({ queue }) => queue === name)?.tasks;
const untilTasks = (name: string, wanted: object) => expect.poll(() => tasksOf(name), patient).toMatchObject(wanted);

/** Only the last node has the workflow `onboard`, so a deploy of that needs one restart. */
async function up(index: number, firstStep = 'welcome'): Promise<void> {
  const name = `host-${index}`;
  const app = ['--mesh', 'my-app', '--load', join(import.meta.dirname, 'incidents-app.ts'), '--http', '0'];
  const network = ['--name', name, '--listen', bootstrap[index] as string, '--bootstrap', ...bootstrap];
  const node = new QuorateProcess(['up', '--json', '--no-agent-events', ...app, ...network], pathOf('run'), {
    QUORATE_STATE_DIR: pathOf(name),
    QUORATE_HTTP_TOKEN: token,
    PROVIDERS: folder.path,
    ...(index === 2 && { ONBOARDING: firstStep }),
  });
  nodes[index] = node;
  const { http } = await node.json({ event: 'ready' });
  if (index === 0) url = `${http}`;
}

async function deploy(firstStep: string): Promise<void> {
  nodes[2]?.kill('SIGTERM');
  await nodes[2]?.ended;
  await up(2, firstStep);
  await vi.waitUntil(() => mesh.coordination.status().present.length === 3, patient);
}

function startPython(): void {
  const { PATH, HOME } = process.env;
  const env = { PATH, HOME, no_proxy: '*', QUORATE_URL: url, QUORATE_HTTP_TOKEN: token, LEASE_MS: '3000' };
  const worker = join(import.meta.dirname, '../../examples/python/worker.py');
  python = spawn('python3', ['-I', '-S', worker], { env, stdio: 'ignore' });
}

/** Waits until the health of some node names the fault, which must be within five minutes of its beginning. */
async function noticed(words: RegExp, beganAt = performance.now()): Promise<void> {
  const said = async () => (await surveyOf(mesh).findings()).nodes.flatMap((node) => node.findings);
  const names = ({ found, halted = [] }: Finding) => [found, ...halted.map(({ sort, name }) => `${sort} ${name}`)];
  const timeout = Math.max(10_000, beganAt + noticedWithinMs - performance.now());
  await expect.poll(async () => (await said()).flatMap(names).join('\n'), { ...patient, timeout }).toMatch(words);
}

let entered = 0;
beforeEach(() => {
  entered = 0;
});

function quorate(line: string): Promise<string> {
  entered += commandsIn(line).length;
  expect(entered).toBeLessThanOrEqual(3);
  return enter(line, folder.path);
}

/** Resolves with the one finding of `doctor` that has this word. */
async function doctor(word: string): Promise<Finding> {
  entered += 1;
  const { out } = await run('doctor', '--json');
  const about = out
    .trim()
    .split('\n')
    .map((line): Finding => JSON.parse(line))
    .filter(({ level, found }) => level !== 'ok' && found.includes(word));
  expect(about).toHaveLength(1);
  return about[0] as Finding;
}

const commandIn = (text = ''): string => /quorate [a-z].*/.exec(text)?.[0] ?? expect.fail(`No command in: ${text}`);

beforeAll(async () => {
  folder = runtimeFolder('incidents-');
  const networkKey = randomBytes(32).toString('hex');
  vi.stubEnv('QUORATE_NETWORK_KEY', networkKey);
  bootstrap = await Array.fromAsync({ length: 3 }, async () => `127.0.0.1:${await freePort()}`);
  await times(3, up);
  const options = { mode: 'cluster', mesh: 'my-app', discover: false, logLevel: 'error' } as const;
  const timeouts = { coordination: { timeoutMs: 240_000 }, calls: { timeoutMs: 240_000 } };
  mesh = await createMesh({ ...options, ...timeouts, bootstrap, networkKey });
  await vi.waitUntil(() => mesh.coordination.status().validators.length === 3, patient);
});

afterAll(async () => {
  python?.kill('SIGKILL');
  await mesh?.stop();
  await Promise.all(nodes.map((node) => node.destroy()));
  vi.unstubAllEnvs();
  folder.remove();
});

test('a deploy leaves runs stuck', async () => {
  const all = await times(many, () => mesh.workflows.start('onboard'));
  await expect
    .poll(
      async () => (await Promise.all(all.map((one) => one.status()))).every(({ waitsFor }) => waitsFor.length > 0),
      patient,
    )
    .toBe(true);
  await deploy('greet');
  await Promise.all(all.map((one) => one.signal('confirmed')));
  await untilRuns('state=stuck', many);
  await noticed(/run onboard/);
  const { found } = await doctor('onboard');
  expect(found).toMatch(/runs of onboard are stuck.*welcome/s);
  await deploy('welcome');
  await untilRuns('workflow=onboard state=done', many);
});

test('work that has gone well so far halts in four ways', async () => {
  startPython();
  await queueOf('counts').result(await queueOf('counts').add({ input: 1 }));
  await accountOf('first').settle();
  await mesh.schedules.set('catalogue', { everyMs: 5_000, workflow: 'sync' });
  await expect.poll(() => runs('workflow=sync state=done'), patient).toBeGreaterThan(0);

  haltedAt = performance.now();
  python.kill('SIGKILL');
  for (const queue of ['counts', 'invoices'])
    await queueOf(queue).add(Array.from({ length: many }, () => ({ input: 0 })));
  for (const provider of ['bank', 'catalogue']) writeFileSync(pathOf(provider), '');
  await times(40, (at) => accountOf(`late-${at}`).settle.start());
  await accountOf('first').remind.start();
  await expect.poll(() => ['bank', 'catalogue'].map((name) => statSync(pathOf(name)).size), patient).toEqual([40, 1]);
  for (const provider of ['bank', 'catalogue']) rmSync(pathOf(provider));
});

test('tasks have failed', async () => {
  writeFileSync(pathOf('billing'), '');
  await queueOf('bills').add(Array.from({ length: many }, (_, at) => ({ key: `${at}`, input: at, attempts: 1 })));
  await untilTasks('bills', { failed: many });
  await noticed(/tasks of the queue 'bills' have failed/);
  rmSync(pathOf('billing'));
  expect(commandIn((await doctor('bills')).advice)).toBe('quorate tasks retry --where queue=bills');
  expect(await quorate('quorate tasks list queue=bills state=failed --count-by error')).toContain('503 for bill #');
  await quorate('quorate tasks retry --where queue=bills error~503');
  await untilTasks('bills', { done: many, failed: 0 });
});

test('approvals wait', async () => {
  await times(many, (at) => mesh.workflows.start('refund', { tenant: tenantOf(at) }));
  await untilRuns('approval=pay', many);
  expect(await quorate('quorate workflows list approval=pay --count-by input.tenant')).toMatch(/acme.*bell/s);
  await quorate('quorate workflows approve --where approval=pay input.tenant=acme --by ada');
  await untilRuns('workflow=refund state=done', 0.75 * many);
  expect(await runs('approval=pay input.tenant=bell')).toBe(many / 4);
});

test('delayed charges are wrong', async () => {
  await times(many, (at) => accountOf(`${at}`).subscribe(at % 4 === 0 ? 'right' : 'wrong'));
  const plans = () => quorate('quorate schedules list type=message action=charge --count-by input.plan');
  expect(await plans()).toMatch(/wrong.*right/s);
  await quorate('quorate schedules delete --where type=message action=charge input.plan=wrong');
  expect(await plans()).toMatch(new RegExp(`^COUNT.*\n${many / 4} +right [^\n]*\n(?!\\d+ +wrong)`));
});

test('alarms ring too often', async () => {
  await times(many, (at) => accountOf(`${at}`).watch(at % 4 === 0 ? 86_400_000 : 10_000));
  expect(await quorate('quorate schedules list type=alarm --count-by kind,name,everyMs')).toMatch(
    /account +poll +10000/,
  );
  await quorate("quorate schedules delete --where type=alarm 'everyMs<60000'");
  expect(await quorate('quorate schedules list type=alarm --count')).toBe(`${many / 4}\n`);
});

test('one workflow must stop', async () => {
  await quorate('quorate workflows pause --whole --where workflow=ship --reason "a wrong tariff"');
  const shipping = await mesh.workflows.start('ship');
  await untilRuns('workflow=ship state=paused', 1);
  expect(await shipping.steps()).toEqual([]);
  await quorate('quorate workflows resume --whole --where workflow=ship');
  expect(await shipping.result()).toBe('sent');
});

test('a bulk cancel was wrong', async () => {
  const [abandoned, ...orders] = await times(many, (at) => mesh.workflows.start('order', null, { id: `order-${at}` }));
  await abandoned?.cancel();
  await untilRuns('workflow=order state=cancelled', 1);
  const report = await quorate('quorate workflows cancel --where workflow=order');
  await untilRuns('workflow=order state=cancelled', many);
  await quorate(commandIn(report.slice(report.indexOf('To undo'))));
  // The payment provider knows only the first ids.
  await Promise.all(orders.map((order) => order.signal('paid', 1)));
  await untilRuns('workflow=order state=done', many - 1);
  expect(await runs('workflow=order open=true')).toBe(0);
});

test('a tenant floods a queue', async () => {
  const flooding = new AbortController();
  const flood = (async () => {
    const tasks = Array.from({ length: 20 }, (_, at) => ({ input: { tenant: at === 0 ? 'bell' : 'acme' } }));
    // The wait for an urgent task paces the flood.
    while (!flooding.signal.aborted)
      await queueOf('mail').result((await queueOf('mail').add([{ input: {}, priority: 1 }, ...tasks]))[0] as string);
  })();
  await noticed(/the queue 'mail' keeps growing/);
  const { advice } = await doctor("'mail'");
  flooding.abort();
  await flood;
  expect(commandIn(advice)).toMatch(/^quorate tasks list queue=mail state=ready --count-by /);
  expect(await quorate('quorate tasks list queue=mail state=ready --count-by input.tenant')).toMatch(/acme.*bell/s);
  await quorate('quorate tasks cancel --where queue=mail input.tenant=acme --per-second 1000');
  const left = await Array.fromAsync(queueOf('mail').list({ state: 'cancelled' }), ({ input }) => input);
  expect(new Set(left.map((input) => JSON.stringify(input)))).toEqual(new Set(['{"tenant":"acme"}']));
  await untilTasks('mail', { ready: 0 });
});

test('the Python worker dies', async () => {
  await noticed(/queue counts/, haltedAt);
  expect((await doctor("'counts'")).advice).toMatch(/^Start a worker/);
  startPython();
  await untilTasks('counts', { done: many + 1 });
});

test('a queue has no worker', async () => {
  await noticed(/queue invoices/, haltedAt);
  expect((await doctor("'invoices'")).found).toContain(`${many} tasks are ready`);
  void queueOf('invoices').work(() => 0);
  await untilTasks('invoices', { done: many });
});

/** Follows the advice of `doctor`, and then that of the cancel's report. */
async function giveUp(workflow: string, count: number): Promise<void> {
  await untilRuns(`workflow=${workflow} halted=true`, count);
  const { found, advice } = await doctor(`of ${workflow}`);
  expect(found).toMatch(new RegExp(`^${count} runs? of ${workflow}`));
  const report = await quorate(commandIn(advice));
  await untilRuns(`workflow=${workflow} state=undoing until=10s`, count);
  await quorate(commandIn(report));
  await untilRuns(`workflow=${workflow} state=cancelled`, count);
}

test('steps hang', async () => {
  await noticed(/step account.settle/, haltedAt);
  await giveUp('account.settle', 40);
  expect(await runs('action=remind open=true')).toBe(1);
});

test('a hung tick blocks a schedule', async () => {
  await noticed(/step sync/, haltedAt);
  const before = await runs('workflow=sync state=done');
  await giveUp('sync', 1);
  await expect.poll(() => runs('workflow=sync state=done'), patient).toBeGreaterThan(before);
});

test('health names no halted work after all that', async () => {
  const checks = async () =>
    (await surveyOf(mesh).findings()).nodes.flatMap(({ findings }) => findings.map(({ check }) => check));
  await expect.poll(checks, patient).toEqual([]);
});
