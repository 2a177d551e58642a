import { describe, expect, it } from 'vitest';
import { freePort } from '../ports.ts';
import type { QuorateProcess } from './quorate-process.ts';
import { lock, nameOf, processes, setUpTerminals, start, startOn, up } from './terminals.ts';

setUpTerminals();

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
