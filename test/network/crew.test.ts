/** Two tills and a kitchen as real processes, with real multicast, kills and a tunnel. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const worker = join(import.meta.dirname, 'crew-worker.ts');
const names = ['till-1', 'till-2', 'kitchen'];
const devices = [0, 1, 2];
const [kitchen, office] = [2, 3];

interface Reply {
  readonly invitations: string[];
  readonly sales: string[];
  readonly route: string;
  readonly seenAs: string;
}

it.skipIf(reason !== undefined)(
  'devices find each other without their hub, go on when any one is killed, and share the first uplink',
  async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-crew-'));
    const hosts = await Hosts.create(4);
    onTestFinished(async () => {
      await hosts.stop();
      await rm(folder, { recursive: true, force: true });
    });
    const running: ChildProcess[] = [];
    async function start(host: number, ...given: string[]): Promise<void> {
      const [command, ...rest] = hosts.command(host) as [string, ...string[]];
      const line = [...rest, process.execPath, ...execArgv, worker, ...given];
      const env = { ...process.env, QUORATE_STATE_DIR: join(folder, `${host}`) };
      running[host] = spawn(command, line, { env, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
      await nextMessage(running[host]);
    }
    async function kill(host: number): Promise<void> {
      running[host]!.kill('SIGKILL');
      await once(running[host]!, 'exit');
    }
    function ask(host: number, request: object = {}): Promise<Reply> {
      running[host]!.send(request);
      return nextMessage(running[host]!);
    }
    const poll = <Key extends keyof Reply>(host: number, key: Key, request?: object) =>
      expect.poll(async () => (await ask(host, request))[key], { interval: 200 });
    const reaches = (from: number, to: number) =>
      poll(from, 'seenAs', { greet: names[to] }).toBe(`link:${names[from]}`);
    const sold: string[] = [];
    const sell = (host: number) => ask(host, { sell: sold[sold.push(`${names[host]} ${sold.length}`) - 1] });
    const hasAll = (host: number) =>
      expect.poll(async () => (await ask(host)).sales.toSorted(), { interval: 200 }).toEqual(sold.toSorted());

    // The devices join apart, so none can remember where another was.
    await start(office);
    const { invitations } = await ask(office);
    const boot = (host: number) => start(host, invitations[host] as string);
    await Promise.all([hosts.cut([0], [1, 2]), hosts.cut([1], [2])]);
    await Promise.all(devices.map(boot));
    for (const host of devices) await poll(host, 'route').toBe('own');
    await hosts.cut(devices, [office]);
    await Promise.all([hosts.mend([0], [1, 2]), hosts.mend([1], [2])]);
    for (const host of devices) await reaches(host, (host + 1) % 3);

    for (const dead of devices) {
      await kill(dead);
      const [one, other] = devices.filter((host) => host !== dead) as [number, number];
      for (const host of [one, other]) if (host !== kitchen) await sell(host);
      await reaches(one, other);
      if (dead !== kitchen) await hasAll(kitchen);
      await boot(dead);
      await reaches(dead, one);
      await reaches(other, dead);
    }
    await hasAll(kitchen);
    expect((await ask(office)).sales).toEqual([]);

    await hosts.mend([0], [office]);
    for (const host of [1, kitchen]) await poll(host, 'route').toBe('till-1');
    await Promise.all([sell(0), sell(1)]);
    await hasAll(office);
    await hasAll(kitchen);
  },
);
