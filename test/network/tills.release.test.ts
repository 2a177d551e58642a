/** Three tills start for the first time, and mDNS reaches them only after each has sold. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const worker = join(import.meta.dirname, 'till-worker.ts');
/** mDNS tells only private addresses. */
const addressOf = (host: number): string => `10.77.0.${host + 1}`;

interface Answer {
  readonly invitation: string;
  readonly sales: string[];
  readonly group: string;
  readonly rival: string | null;
}

async function ask(child: ChildProcess, request: object = {}): Promise<Answer> {
  child.send(request);
  return nextMessage(child);
}

it.skipIf(reason !== undefined)('one command makes them one site, and the hub gets each sale once', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-tills-'));
  const hosts = await Hosts.create(4);
  onTestFinished(async () => {
    await hosts.stop();
    await rm(folder, { recursive: true, force: true });
  });
  const on = (host: number, ...line: string[]): [string, string[]] => {
    const [command, ...rest] = hosts.command(host) as [string, ...string[]];
    return [command, [...rest, ...line]];
  };
  const start = async (host: number, ...given: string[]): Promise<ChildProcess> => {
    execFileSync(...on(host, 'ip', 'address', 'add', `${addressOf(host)}/24`, 'dev', 'eth0'));
    execFileSync(...on(host, 'ip', 'route', 'add', '224.0.0.0/4', 'dev', 'eth0'));
    execFileSync(...on(host, 'nft', 'add rule ip faults wall udp dport 5353 drop'));
    const child = spawn(...on(host, process.execPath, ...execArgv, worker, addressOf(host), ...given), {
      env: { ...process.env, QUORATE_STATE_DIR: join(folder, `${host}`) },
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    await nextMessage(child);
    return child;
  };
  const office = await start(0);
  const { invitation } = await ask(office);
  const tills = await Promise.all([1, 2, 3].map((host) => start(host, invitation)));
  const askAll = (request: (at: number) => object = () => ({})) =>
    Promise.all(tills.map((till, at) => ask(till, request(at))));
  const sales = async (): Promise<string[]> => (await ask(office)).sales.sort();

  const groups = (await askAll((at) => ({ sale: `first ${at}` }))).map(({ group }) => group);
  expect(new Set(groups).size).toBe(3);
  await expect.poll(sales).toHaveLength(1);
  for (const host of [1, 2, 3]) execFileSync(...on(host, 'nft', 'flush chain ip faults wall'));
  await expect.poll(() => askAll()).toMatchObject(tills.map(() => ({ rival: expect.any(String), ready: false })));

  // The group that is kept has no link of its own. The linked till may not have heard of the third one yet.
  const linked = Number((await sales())[0]?.slice(-1));
  const keep = (await ask(tills[linked] as ChildProcess)).rival;
  await ask(tills[linked] as ChildProcess, { keep });
  await expect.poll(() => askAll()).toEqual(tills.map(() => ({ group: keep, rival: null, ready: true })));
  await askAll((at) => ({ sale: `second ${at}` }));
  await expect.poll(sales).toEqual(['first 0', 'first 1', 'first 2', 'second 0', 'second 1', 'second 2']);
});
