/** A real cut between hosts with addresses of their own: the edge goes on alone, and is whole again when the link is back. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { MeshOptions } from '../../src/node/options.ts';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import type { Question, Report } from './edge-worker.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const worker = join(import.meta.dirname, 'edge-worker.ts');

/** Asks a worker something and returns its answer. */
async function ask(child: ChildProcess, question: Question = {}): Promise<Report> {
  child.send(question);
  return nextMessage(child);
}

/** Unlike `expect.poll`, this fails at the first error, such as that of a worker that has ended. */
async function until(isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await pause(20);
}

interface Edge {
  readonly hosts: Hosts;
  /** By host. */
  readonly children: ChildProcess[];
  /** Starts a node on a host, and returns its address. */
  readonly start: (host: number, options: StartOptions) => Promise<string>;
}
type StartOptions = MeshOptions & {
  readonly hasOffice?: boolean;
  readonly hasMirror?: boolean;
};

async function onHosts(count: number, run: (edge: Edge) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-edge-'));
  const hosts = await Hosts.create(count);
  const children: ChildProcess[] = [];
  const start = async (host: number, options: StartOptions): Promise<string> => {
    const [command, ...rest] = hosts.command(host) as [string, ...string[]];
    const given = {
      mesh: 'edge',
      networkKey: false,
      discover: false,
      dataDir: join(folder, `${host}`),
      listen: [`/ip4/${hosts.address(host)}/tcp/4700`],
      ...options,
    };
    const args = [...rest, process.execPath, ...execArgv, worker, JSON.stringify(given)];
    const child = spawn(command, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    children[host] = child;
    const { address } = await nextMessage<{ address: string }>(child);
    return address;
  };
  try {
    await run({ hosts, children, start });
  } finally {
    for (const child of children) child?.kill('SIGKILL');
    await hosts.stop();
    await rm(folder, { recursive: true });
  }
}

it.skipIf(reason !== undefined)(
  `a device that was cut off is whole again (skipped where ${reason ?? 'there are no such hosts'})`,
  { tags: ['large'] },
  () =>
    onHosts(3, async ({ hosts, children, start }) => {
      const first = await start(0, { mode: 'cluster', coordination: { validators: ['self'] }, hasOffice: true });
      await start(1, { mode: 'cluster', bootstrap: [first] });
      await start(2, { mode: 'hybrid', zone: 'shop', bootstrap: [first] });
      const [office, other, edge] = children as [ChildProcess, ChildProcess, ChildProcess];
      const all = [office, other, edge];
      for (const child of all) await until(async () => (await ask(child)).agents === 1);
      await hosts.cut([2], [0, 1]);
      await Promise.all([ask(office, { change: 5_000 }), ask(other, { change: 5_000 }), ask(edge, { change: 500 })]);
      await until(async () => (await ask(office)).agents === 101);
      await hosts.mend([2], [0, 1]);
      await until(async () =>
        (await Promise.all(all.map((child) => ask(child)))).every(({ agents }) => agents === 106),
      );
      expect(await ask(edge, { call: true })).toMatchObject({ isAnswered: true });
    }),
);

it.skipIf(reason !== undefined)('two nodes behind firewalls find out that they need a relay', () =>
  onHosts(3, async ({ hosts, children, start }) => {
    await hosts.wall([1, 2]);
    const bootstrap = [await start(0, { mode: 'cluster', coordination: { validators: ['self'] } })];
    await start(1, { mode: 'cluster', bootstrap, hasOffice: true });
    await start(2, { mode: 'hybrid', zone: 'shop', bootstrap });
    const [hub, office, device] = children as [ChildProcess, ChildProcess, ChildProcess];
    await until(async () => (await ask(device)).agents === 1);
    await until(async () => (await ask(device, { call: true })).isAnswered);
    const reports = await Promise.all([hub, office].map((child) => ask(child)));
    expect(reports.map(({ addresses }) => addresses.some((one) => one.includes('p2p-circuit')))).toEqual([false, true]);
  }),
);

it.skipIf(reason !== undefined)(
  'a device keeps its lock behind its own bulk on a link of 1 Mbit/s',
  { tags: ['large'] },
  () =>
    onHosts(2, async ({ hosts, children, start }) => {
      const office = await start(0, { mode: 'cluster', coordination: { validators: ['self'] }, hasMirror: true });
      await start(1, { mode: 'hybrid', zone: 'shop', bootstrap: [office] });
      const device = children[1] as ChildProcess;
      await until(async () => (await ask(device)).agents === 1);
      await hosts.narrow(1, 1);
      expect(await ask(device, { haul: true })).toMatchObject({ isHeld: true });
    }),
);
