/** The two tills and the kitchen of examples/shops as real processes, with real multicast, kills and a tunnel. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { cli, execArgv } from '../programs.ts';
import type { Shown } from './cashier-worker.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const example = join(import.meta.dirname, '../../examples/shops');
const [first, second, kitchen, office] = [0, 1, 2, 3];
const devices = [first, second, kitchen];
const programs = [['till.ts', 'north.1'], ['till.ts', 'north.2'], ['kitchen.ts', 'north.kitchen'], ['office.ts']];

async function openShop() {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-crew-'));
  const hosts = await Hosts.create(4);
  onTestFinished(async () => {
    await hosts.stop();
    await rm(folder, { recursive: true, force: true });
  });
  const running: ChildProcess[] = [];
  /** What each host's program has printed and logged, through all its starts. */
  const lines: string[][] = programs.map(() => []);
  const OFFICE = `${hosts.address(office)}:4710`;

  function run(host: number, line: readonly string[], link?: string, isAsked = false): ChildProcess {
    const [command, ...rest] = hosts.command(host) as [string, ...string[]];
    return spawn(command, [...rest, process.execPath, ...execArgv, ...line], {
      env: { ...process.env, OFFICE, QUORATE_LINK: link, QUORATE_STATE_DIR: join(folder, `${host}`) },
      stdio: isAsked ? ['ignore', 'inherit', 'inherit', 'ipc'] : ['ignore', 'pipe', 'pipe'],
    });
  }
  const cashiers = [first, second].map((till) => run(till, [join(import.meta.dirname, 'cashier-worker.ts')], '', true));
  await Promise.all(cashiers.map((cashier) => nextMessage(cashier)));

  return {
    hosts,
    linesOf: (host: number) => lines[host] as string[],
    quorate: (...given: string[]) => text(run(office, [cli, ...given, '--node', 'example-office']).stdout as Readable),
    async start(host: number, link?: string): Promise<void> {
      const [file, ...given] = programs[host] as [string, ...string[]];
      const child = run(host, [join(example, file), ...given], link);
      running[host] = child;
      const [printed] = [child.stdout, child.stderr].map((stream) =>
        createInterface(stream as Readable).on('line', (line) => lines[host]?.push(line)),
      );
      const [opening] = await Promise.race([once(printed!, 'line'), once(child, 'close')]);
      expect(`${opening}`, lines[host]?.join('\n')).toMatch(/open/i);
    },
    async kill(host: number): Promise<void> {
      running[host]!.kill('SIGKILL');
      await once(running[host]!, 'exit');
    },
    /** Resolves with what the till's page shows, after it has sold the item. */
    useTill(host: number, item?: string): Promise<Shown> {
      cashiers[host]!.send({ item });
      return nextMessage(cashiers[host]!);
    },
  };
}

it.skipIf(reason !== undefined)(
  'devices find each other without their hub, go on when any one is killed, and share the first uplink',
  async () => {
    const { hosts, linesOf, quorate, start, kill, useTill } = await openShop();
    const logs = (host: number, words: string) => expect.poll(() => linesOf(host).join('\n')).toContain(words);
    const shownAt = (till: number) => expect.poll(() => useTill(till), { interval: 200 });
    const printed = (host: number, pattern: RegExp) => linesOf(host).filter((line) => pattern.test(line));
    const orders: string[] = [];
    async function sell(till: number): Promise<void> {
      await useTill(till, 'Tea');
      orders.push(`Order ${orders.length + 1}: Tea`);
    }
    // A kill can repeat the step that prints an order, but then with the same number.
    const untilCooked = () => expect.poll(() => [...new Set(printed(kitchen, /^Order/))]).toEqual(orders);

    // The devices join apart, so none can remember where another was.
    await start(office);
    const terms = ['--crew', 'north', '--max-sites', '3', '--grant', join(example, 'grant.json')];
    const key = await quorate('enrolment', 'create', 'north', ...terms);
    await Promise.all([hosts.cut([first], [second, kitchen]), hosts.cut([second], [kitchen])]);
    await Promise.all(devices.map((host) => start(host, key)));
    await logs(kitchen, 'The link to the hub is up');
    for (const till of [first, second]) await shownAt(till).toMatchObject({ prices: { Tea: 3 }, teaInStock: 20 });
    await hosts.cut(devices, [office]);
    await Promise.all([hosts.mend([first], [second, kitchen]), hosts.mend([second], [kitchen])]);

    for (const dead of devices) {
      await kill(dead);
      for (const till of [first, second]) if (till !== dead) await sell(till);
      if (dead !== kitchen) await untilCooked();
      await start(dead, key);
    }
    await untilCooked();
    for (const till of [first, second]) await shownAt(till).toMatchObject({ teaInStock: 16 });
    expect(printed(office, /sold/)).toEqual([]);

    await hosts.mend([first], [office]);
    await quorate('map', 'set', 'prices', 'Tea', '6');
    for (const host of [second, kitchen]) await logs(host, "through the neighbour 'north.1'");
    await shownAt(second).toMatchObject({ prices: { Tea: 6 } });
    await sell(second);
    await expect
      .poll(() => printed(office, /sold/).sort())
      .toEqual([
        'north.1: 1 sold for €3',
        'north.1: 2 sold for €6',
        'north.2: 1 sold for €3',
        'north.2: 2 sold for €6',
        'north.2: 3 sold for €12',
      ]);
    await untilCooked();
    await logs(office, '15 Tea in stock');
  },
);
