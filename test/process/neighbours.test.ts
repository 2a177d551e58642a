import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { lockDataDir } from '../../src/storage/data-dir.ts';
import { freePort } from '../ports.ts';
import { invocation } from '../programs.ts';
import { QuorateProcess } from './quorate-process.ts';

let folder: string;
let processes: QuorateProcess[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-site-'));
  processes = [];
});
afterEach(async () => {
  await Promise.all(processes.map((one) => one.destroy()));
  rmSync(folder, { recursive: true, force: true });
});

/** As a user of that machine. */
const startOn = (machine: string, ...args: string[]): QuorateProcess =>
  new QuorateProcess(args, join(folder, 'run'), { QUORATE_STATE_DIR: join(folder, machine) });
const start = (...args: string[]): QuorateProcess => startOn('state', ...args);

/** What `up` calls its node. */
const nameOf = async (node: QuorateProcess): Promise<unknown> => (await node.json({ event: 'ready' }))['name'];

async function up(count: number): Promise<QuorateProcess[]> {
  const started = Array.from({ length: count }, () => start('up', '--json'));
  processes.push(...started);
  await Promise.all(started.map((one) => one.json({ event: 'ready' })));
  return started;
}

/** Takes a lock through that node; its fencing token. */
async function lock(node: QuorateProcess): Promise<number> {
  const print = ['--', process.execPath, '-p', 'process.env.QUORATE_TOKEN'];
  const { out, err } = await start('lock', 'deploy', '--timeout', '60000', '--node', String(node.pid), ...print).ended;
  expect(err).toBe('');
  return Number(out);
}

describe('quorate up, typed in several terminals', () => {
  it('gives one mesh whose locks rise and whose nodes are numbered, also when all start at once, and after all were killed', async () => {
    let last = 0;
    for (let round = 0; round < 3; round++) {
      const nodes = await up(3);
      const names = await Promise.all(nodes.map(nameOf));
      expect(names.sort()).toEqual([1, 2, 3].map((number) => expect.stringMatching(new RegExp(`-${number}$`))));
      const tokens = await Promise.all(nodes.map(lock));
      expect(new Set(tokens).size).toBe(3);
      expect(Math.min(...tokens)).toBeGreaterThan(last);
      last = Math.max(...tokens);
      for (const node of nodes) node.kill('SIGKILL');
      await Promise.all(nodes.map((node) => node.ended));
    }
  });

  it('leaves a mesh that can lock to whoever is left, however the others go', async () => {
    const nodes = await up(4);
    let last = 0;
    for (const signal of ['SIGINT', 'SIGKILL', 'SIGINT'] as const) {
      const gone = nodes.shift() as QuorateProcess;
      gone.kill(signal);
      await gone.ended;
      const token = await lock(nodes.at(-1) as QuorateProcess);
      expect(token).toBeGreaterThan(last);
      last = token;
    }
  });

  it('gives one mesh to hybrid nodes of two zones and to a node that decides for both', async () => {
    const first = start('up', '--json', '--hybrid', '--zone', 'till-1');
    processes.push(first);
    const { join: line } = await first.json({ event: 'ready' });
    const twin = start(...String(line).split(`${invocation} `)[1]!.split(' '), '--json');
    const other = start('up', '--json', '--hybrid', '--zone', 'till-2');
    processes.push(twin, other);
    await Promise.all([twin, other].map((one) => one.json({ event: 'ready' })));
    const [office] = await up(1);
    const members = async (node: QuorateProcess): Promise<number> =>
      (await start('members', '--json', '--node', String(node.pid)).ended).out.trim().split('\n').length;
    for (const node of processes) while ((await members(node)) < processes.length);
    const tokens = [await lock(first), await lock(other), await lock(office!)];
    expect(tokens).toEqual([1, 2, 3]);
  });
});

describe('quorate up with an address of the same machine', () => {
  /** Starts both in this order; the second when the first finds nobody at its address. */
  async function startBoth(first: readonly string[], second: readonly string[]): Promise<QuorateProcess[]> {
    const nodes = [start('up', '--json', ...first)];
    processes.push(...nodes);
    if (first.includes('--bootstrap')) await nodes[0]?.json({ event: 'log' });
    else await nodes[0]?.json({ event: 'ready' });
    nodes.push(start('up', '--json', ...second));
    processes.push(...nodes.slice(1));
    await Promise.all(nodes.map((node) => node.json({ event: 'ready' })));
    return nodes;
  }

  it.each([
    ['one of a node that starts later', 'PORT', ['--listen', 'PORT']],
    ['a mistyped one', '1', []],
  ])('%s: locks work in every order, and after all were killed', async (_, port, founder) => {
    const free = String(await freePort());
    const commands = [['--bootstrap', `127.0.0.1:${port}`], founder].map((words) =>
      words.map((word) => word.replace('PORT', free)),
    ) as [string[], string[]];
    let last = 0;
    for (const [first, second] of [commands, commands.toReversed(), commands] as [string[], string[]][]) {
      const nodes = await startBoth(first, second);
      expect(new Set(await Promise.all(nodes.map(nameOf))).size).toBe(2);
      for (const node of nodes) {
        const token = await lock(node);
        expect(token).toBeGreaterThan(last);
        last = token;
      }
      for (const node of nodes) node.kill('SIGKILL');
      await Promise.all(nodes.map((node) => node.ended));
    }
  });

  it('finds the others of its machine when nobody listens there any more', async () => {
    const [node] = (await up(1)) as [QuorateProcess];
    const late = start('up', '--json', '--bootstrap', '127.0.0.1:1');
    processes.push(late);
    await late.json({ event: 'ready' });
    const { out } = await start('members', '--json', '--node', String(late.pid)).ended;
    expect(out).toContain((await node.json({ event: 'ready' }))['node']);
  });
});

it('says at once which directory it cannot use, and how to name another', async () => {
  const file = join(folder, 'file');
  writeFileSync(file, '');
  const { code, err } = await startOn('file', 'up').ended;
  expect(code).toBe(1);
  expect(err).toMatch(new RegExp(`${file}.* QUORATE_STATE_DIR or --data-dir can name another directory`));
});

it('needs no directory for state where it has a data directory, and decides there', async () => {
  const file = join(folder, 'file');
  writeFileSync(file, '');
  const node = startOn('file', 'up', '--json', '--data-dir', join(folder, 'node'));
  processes.push(node);
  await node.json({ event: 'ready' });
  expect(await lock(node)).toBe(1);
});

describe('a program with a state machine of its own, beside quorate up', () => {
  const run = async (): Promise<QuorateProcess> => {
    const program = new QuorateProcess(
      [],
      join(folder, 'run'),
      { QUORATE_STATE_DIR: join(folder, 'state') },
      join(import.meta.dirname, 'machine-worker.ts'),
    );
    processes.push(program);
    return program;
  };

  it('finds its state again, and the node that cannot carry it on says so once', async () => {
    const first = await run();
    await first.json({ sum: 1 });
    const [node] = (await up(1)) as [QuorateProcess];
    first.kill('SIGTERM');
    await first.ended;
    // The log says it at once. It becomes a finding, which `doctor` shows, only when it has lasted.
    await node.line((line) => (/"event":"health".*state machine 'sum'/.test(line) ? line : undefined));
    const { out: found } = await start('doctor', '--node', String(node.pid)).ended;
    expect(found).toContain("needs the state machine 'sum'");
    // Another that starts now joins as well, without the seat.
    await up(1);
    const second = await run();
    await second.json({ sum: 2 });
    await lock(node);
    node.kill('SIGINT');
    const { out } = await node.ended;
    const told = out.split('\n').filter((line) => line.includes("state machine 'sum'"));
    expect(told.filter((line) => JSON.parse(line).event === 'log')).toHaveLength(1);
  });

  it('is carried on by a node that has the machine, too', async () => {
    const first = await run();
    await first.json({ sum: 1 });
    const node = start('up', '--json', '--load', join(import.meta.dirname, 'sum-machine.ts'));
    processes.push(node);
    await node.json({ event: 'ready' });
    first.kill('SIGKILL');
    await first.ended;
    await lock(node);
    const second = await run();
    await second.json({ sum: 2 });
  });
});

it('gives a node that is started again its directory back, from the process that ran its validator on', async () => {
  const dataDir = join(folder, 'own');
  const first = start('up', '--json', '--data-dir', dataDir);
  processes.push(first);
  const { node: id } = await first.json({ event: 'ready' });
  const [other] = (await up(1)) as [QuorateProcess];
  const before = await lock(first);
  first.kill('SIGKILL');
  await first.ended;
  const between = await lock(other);
  expect(between).toBeGreaterThan(before);
  const again = start('up', '--json', '--data-dir', dataDir);
  processes.push(again);
  expect(await again.json({ event: 'ready' })).toMatchObject({ node: id });
  expect(await lock(other)).toBeGreaterThan(between);
  expect((await start('up', '--data-dir', dataDir).ended).err).toContain('DATA_DIR_LOCKED');
});

it('starts again with a validator that keeps its promises in memory', async () => {
  for (let round = 0; round < 2; round++) {
    const node = start('up', '--json', '--validators', 'self', '--no-durable');
    processes.push(node);
    await node.json({ event: 'ready' });
    expect(await lock(node)).toBeGreaterThan(0);
    node.kill('SIGINT');
    await node.ended;
  }
});

it('a start that waits for a suspended one names its process', async () => {
  const held = join(folder, 'state/default/starting');
  const lock = await lockDataDir(held);
  const waiting = start('up', '--json');
  processes.push(waiting);
  const { message } = await waiting.json({ event: 'log' });
  expect(message).toContain(`process ${process.pid}`);
  await lock.release();
  await waiting.json({ event: 'ready' });
});

describe('quorate up on several machines', () => {
  async function upOn(machine: string, ...args: string[]): Promise<{ node: QuorateProcess; address: string }> {
    const node = startOn(machine, 'up', '--json', ...args);
    processes.push(node);
    const { addresses } = await node.json({ event: 'ready' });
    return { node, address: (addresses as readonly string[] | undefined)?.[0] as string };
  }

  /** Whether there are so many validators, and all have what was agreed. */
  async function isCarriedBy(count: number, node: QuorateProcess): Promise<boolean> {
    const { out } = await start('validators', '--json', '--node', String(node.pid)).ended;
    const { set, health } = JSON.parse(out) as {
      readonly set: { readonly epoch: number };
      readonly health: readonly { readonly health?: { readonly epoch: number; readonly lag: number } }[];
    };
    const ready = health.filter((one) => one.health?.epoch === set.epoch && one.health.lag < 16);
    return ready.length === count;
  }

  it('has a validator on each of three: one may crash, and what the others leave behind goes on', async () => {
    const { node: a, address } = await upOn('a');
    const { node: b } = await upOn('b', '--bootstrap', address);
    const { node: c } = await upOn('c', '--bootstrap', address);
    const before = await lock(a);
    while (!(await isCarriedBy(3, c))) await lock(a);
    a.kill('SIGKILL');
    await a.ended;
    const between = await lock(b);
    expect(between).toBeGreaterThan(before);
    b.kill('SIGINT');
    const { out } = await b.ended;
    expect(out).not.toContain('giving up the seat');
    expect(await lock(c)).toBeGreaterThan(between);
  }, 600_000);

  it('keeps three validators when all machines stop together', async () => {
    const { node: a, address } = await upOn('a', '--listen', '0');
    const { node: b } = await upOn('b', '--bootstrap', address);
    const { node: c } = await upOn('c', '--bootstrap', address);
    while (!(await isCarriedBy(3, c))) await lock(a);
    const before = await lock(a);
    for (const node of [a, b, c]) node.kill('SIGINT');
    await Promise.all([a.ended, b.ended, c.ended]);
    const { node: again, address: there } = await upOn('a');
    const { node: second } = await upOn('b', '--bootstrap', there);
    expect(await lock(second)).toBeGreaterThan(before);
    expect(await lock(again)).toBeGreaterThan(before);
  }, 600_000);

  it('leaves what was agreed to the machine that is still there', async () => {
    const { node: a, address } = await upOn('a');
    const { node: b } = await upOn('b', '--bootstrap', address);
    const before = await lock(b);
    a.kill('SIGINT');
    const { err } = await a.ended;
    expect(err).toBe('');
    expect(await lock(b)).toBeGreaterThan(before);
  });
});
