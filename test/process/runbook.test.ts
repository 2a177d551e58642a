/** Works each incident of the runbook on three real processes, with the commands and the script of that page. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { createMesh, type Mesh } from '../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../cli/runtime-folder.ts';
import { freePort } from '../ports.ts';
import { size } from '../simulation/seeds.ts';
import { QuorateProcess } from './quorate-process.ts';
import { commandsIn, enter, script, sections } from './runbook-page.ts';
import type { bot, order, payment } from './runbook-shop.ts';

const keys = Array.from({ length: size(12, 3_000) }, (_, index) => String(index + 1));
const spoiled = keys.filter((_, index) => index % 3 > 0);
const lacksJq = spawnSync('jq', ['--version']).error !== undefined;
const nodes: QuorateProcess[] = [];
const worked: string[] = [];
let folder: RuntimeFolder;
let mesh: Mesh;
/** A time at which all orders were right. It stands for the page's "2 hours ago". */
let then: string;

const pathOf = (name: string): string => join(folder.path, name);
const orderOf = (key: string) => mesh.agents.get<typeof order>('order', key);
const count = async (terms: string): Promise<number> => (await mesh.workflows.select(terms).count()).total;
const untilCount = (terms: string, wanted: number) => expect.poll(() => count(terms), { interval: 200 }).toBe(wanted);
const charged = (): string[] => readFileSync(pathOf('charged'), 'utf8').match(/.+/g)?.sort() ?? [];
const firstRunIn = (out: string) => ({ RUN: /\w+\/\w+\/\w+:\S+/.exec(out)?.[0] ?? expect.fail(`No run in: ${out}`) });
const rightCents = (key: string): number => 100 + Number(key);
const allCents = (): Promise<number[]> => Promise.all(keys.map((key) => orderOf(key).cents()));

function place(key: string, cents = rightCents(key)): Promise<void> {
  return orderOf(key).place({ customer: { 2: 'ada', 4: '=1+1', 7: 'ada' }[key] ?? 'bo', cents });
}

/** Starts a node with a state directory of its own, as on a machine of its own. */
async function up(address: string, index: number, bootstrap: readonly string[]): Promise<void> {
  const name = `host-${index}`;
  const shop = ['--mesh', 'my-app', '--release', 'v42', '--load', join(import.meta.dirname, 'runbook-shop.ts')];
  const network = ['--name', name, '--listen', address, '--bootstrap', ...bootstrap];
  const args = ['up', '--json', '--no-agent-events', '--archive', pathOf('archive'), ...shop, ...network];
  const node = new QuorateProcess(args, pathOf('run'), { QUORATE_STATE_DIR: pathOf(name), PROVIDER: folder.path });
  nodes.push(node);
  await node.json({ event: 'ready' });
}

/** Resolves with the latest time of the archive. Rejects while that lacks an order. */
async function timeOfAllOrders(): Promise<string> {
  const lines = await enter(`quorate agents export kind=order --from ${pathOf('archive')}`, folder.path);
  expect(lines.match(/"cents":[1-9]/g)).toHaveLength(keys.length);
  return JSON.parse(lines.slice(0, lines.indexOf('\n'))).at.$date;
}

beforeAll(async () => {
  folder = runtimeFolder('runbook-');
  const networkKey = randomBytes(32).toString('hex');
  vi.stubEnv('QUORATE_NETWORK_KEY', networkKey);
  const bootstrap = await Array.fromAsync({ length: 3 }, async () => `127.0.0.1:${await freePort()}`);
  await Promise.all(bootstrap.map(up));
  vi.stubEnv('BOOTSTRAP', bootstrap.join(' '));
  const patient = { timeoutMs: 240_000 };
  const options = { mode: 'cluster', mesh: 'my-app', discover: false, logLevel: 'error' } as const;
  mesh = await createMesh({ ...options, bootstrap, networkKey, coordination: patient, calls: patient });
  for (let at = 0; at < keys.length; at += 100) await Promise.all(keys.slice(at, at + 100).map((key) => place(key)));
  const waiting = { interval: 1_000, timeout: patient.timeoutMs };
  await vi.waitUntil(() => mesh.coordination.status().validators.length === 3, waiting);
  then = await vi.waitFor(timeOfAllOrders, waiting);
});

afterAll(async () => {
  await mesh?.stop();
  await Promise.all(nodes.map((node) => node.destroy()));
  vi.unstubAllEnvs();
  folder.remove();
});

/** Enters one line of the page, with these texts in place of its examples. */
type Line = (replacements?: Readonly<Record<string, string>>) => Promise<string>;

/** Tests the section with this heading. `work` gets its lines, and must enter them all. */
function incident(heading: string, work: (...lines: Line[]) => Promise<void>): void {
  const lines = sections.get(heading) ?? [];
  worked.push(heading);
  test.skipIf(lacksJq && lines.some((line) => line.startsWith('jq ')))(heading, async () => {
    writeFileSync(pathOf('charged'), '');
    const entered = new Set<string>();
    const enterWith = (line: string, replacements = {}): Promise<string> => {
      entered.add(line);
      const all = Object.entries({ '2 hours ago': then, ...replacements });
      const typed = all.reduce((text, [example, real]) => text.replace(example, real), line);
      return enter(typed, folder.path);
    };
    await work(...lines.map((line) => enterWith.bind(undefined, line)));
    expect([...entered]).toEqual(lines);
  });
}

test('each section is worked here, and has at most three commands', () => {
  expect(worked.toSorted()).toEqual([...sections.keys()].sort());
  for (const [heading, lines] of sections) expect(lines.flatMap(commandsIn).length, heading).toBeLessThanOrEqual(3);
});

incident('Which errors are most common, and in which deploy?', async (list, show, dryRun) => {
  await expect(mesh.agents.get<typeof payment>('payment', 'dear').charge(1e6)).rejects.toThrow('declined');
  writeFileSync(pathOf('down'), '');
  for (const key of ['0', '00'])
    await expect(mesh.agents.get<typeof payment>('payment', key).charge(1)).rejects.toThrow('503');
  rmSync(pathOf('down'));
  const groups = await list();
  expect(groups).toMatch(/\n2 +503 from the provider for order # +v42 .*\n1 +The card was declined +v42 /);
  expect(await show(firstRunIn(groups))).toMatch(/ask the provider.*503 from the provider for order 0/);
  expect(await dryRun()).toMatch(/3 to change.*got the error/);
  expect(await count('kind=payment')).toBe(3);
});

incident('A provider is down', async (pause, unpause, rerun) => {
  const [early, late] = [keys.slice(0, size(4, 180)), keys.slice(-2)];
  const pay = (some: readonly string[]) => Promise.all(some.map((key) => orderOf(key).pay()));
  await place('dear', 1e6);
  await pay(['dear']);
  await untilCount('owed=true', 1);
  writeFileSync(pathOf('down'), '');
  await pay(early);
  await untilCount('owed=true', early.length + 1);
  await pause();
  await pay(late);
  await untilCount('kind=payment state=paused', late.length);
  rmSync(pathOf('down'));
  await unpause();
  expect(await rerun()).toContain(`${early.length} done, 0 skipped, 0 failed`);
  await untilCount('kind=payment open=true', 0);
  await expect(rerun()).rejects.toThrow('Nothing matches');
  expect(charged()).toEqual([...early, ...late].sort());
  expect(await count('owed=true error~declined')).toBe(1);
});

incident('Who cancelled this?', async (list, show) => {
  const { id } = await orderOf('5').ship.start();
  await enter(`quorate workflows cancel ${id} --operator linus --reason "no address"`, folder.path);
  await untilCount('agent=order/5 state=cancelled', 1);
  expect(await show(firstRunIn(await list()))).toMatch(/linus +workflows cancel .* no address/);
});

incident('Agents keep answering each other', async (list, tree, cancel) => {
  const { id } = await mesh.agents.get<typeof bot>('bot', 'ada').hear.start();
  await expect.poll(() => count('kind=bot open=true'), { interval: 200 }).toBeGreaterThan(size(5, 200));
  const origin = firstRunIn(await list());
  expect(origin).toEqual({ RUN: id });
  expect(await tree(origin)).toMatch(/^bot\.hear .*\n\S bot\.hear .* bot\/(bo|cy)\//m);
  await cancel(origin);
  // Each run that is done sends two more, so only a stopped chain has no open run.
  await untilCount('kind=bot open=true', 0);
  expect(await count('kind=bot state=cancelled')).toBeGreaterThan(0);
});

incident("A customer's order has vanished", async (now, earlier, log) => {
  await mesh.agents.delete('order/7');
  expect((await now()).match(/order\/\d+/g)).toEqual(['order/2']);
  expect((await earlier()).match(/order\/\d+/g)).toEqual(['order/2', 'order/7']);
  expect(await log()).toMatch(/code on \S+ +agents delete +order\/7/);
});

incident('An agent was deleted by mistake', async (undelete, inspect) => {
  await mesh.agents.delete('order/7');
  expect(await undelete()).toContain('1 created, 0 replaced');
  expect(await inspect()).toContain('"customer": "ada"');
  expect(await orderOf('7').cents()).toBe(107);
});

incident('Thousands of states are wrong', async (exportWrong, edit, importMended) => {
  await Promise.all(spoiled.map((key) => place(key, -rightCents(key))));
  await exportWrong();
  await edit();
  expect(await importMended()).toContain(`${spoiled.length} replaced`);
  expect(await allCents()).toEqual(keys.map(rightCents));
});

incident('The right states are only in the archive', async (keepCopy, rewind) => {
  await Promise.all(['1', '2', 'newer'].map((key) => place(key, 1)));
  await keepCopy();
  expect(readFileSync(pathOf('before.jsonl'), 'utf8').match(/"cents":1\b/g)).toHaveLength(3);
  expect(await rewind()).toContain('0 created, 2 replaced');
  expect(await allCents()).toEqual(keys.map(rightCents));
  expect(await orderOf('newer').cents()).toBe(1);
});

incident('Repair with a script', async (runScript) => {
  mkdirSync(pathOf('node_modules'));
  symlinkSync(join(import.meta.dirname, '../..'), pathOf('node_modules/quorate'));
  writeFileSync(pathOf('package.json'), '{"type":"module"}');
  writeFileSync(pathOf('repair.ts'), script);
  await Promise.all([place('1', 5), place('3', -1), place('6', -1)]);
  const { validators, epoch } = mesh.coordination.status();
  const seen = new Set<string>();
  mesh.on('member', () => {
    for (const { name, roles } of mesh.membership.members()) seen.add(`${name}: ${roles}`);
  });

  expect(await runScript({ '/mnt/backups/my-app': pathOf('archive') })).toBe('Rewound 2 of 2 orders.\n');

  expect(await allCents()).toEqual(keys.map(rightCents).with(0, 5));
  // Each change of the validators raises the epoch. Without the role, a slower script would get no seat either.
  expect(mesh.coordination.status()).toMatchObject({ validators, epoch });
  expect([...seen]).toContain('host-1: validator');
  expect([...seen].filter((member) => member.startsWith('repair:'))).toEqual(['repair: ']);
  expect(existsSync(pathOf('laptop'))).toBe(false);
});

incident('The operations log', async (change, all, ofOperator) => {
  await mesh.agents.delete('order/8');
  await change();
  expect(await all()).toMatch(/^WHEN.*\n\S+ +grace +agents delete +order\/9 +ticket 4711\n.* order\/8/);
  const ofGrace = await ofOperator();
  expect(ofGrace).toContain('order/9');
  expect(ofGrace).not.toContain('order/8');
});

incident('The disk is filling', async (storage, cleanUp) => {
  await orderOf('large').place({ customer: 'bo', cents: 1e6 }, { idempotencyKey: 'once' });
  await orderOf('large').pay();
  await untilCount('agent=payment/large owed=true', 1);
  expect(await storage()).toMatch(/workflow +order\.place/);
  await cleanUp();
  expect(await count('workflow=order.place')).toBe(1);
  expect(await count('agent=payment/large owed=true')).toBe(1);
  expect(await orderOf('large').cents()).toBe(1e6);
});
