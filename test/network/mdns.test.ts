/** Hosts on one network find each other by mDNS, with no address given. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const worker = join(import.meta.dirname, 'mdns-worker.ts');

async function ask(child: ChildProcess): Promise<{ agents: number; group: string | undefined; rivals: number }> {
  child.send('?');
  return nextMessage(child);
}

it.skipIf(reason !== undefined)(
  'hosts that start together or later form one mesh with one group of validators',
  async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-mdns-'));
    const hosts = await Hosts.create(4);
    onTestFinished(async () => {
      await hosts.stop();
      await rm(folder, { recursive: true, force: true });
    });
    const start = async (host: number, mesh: string): Promise<ChildProcess> => {
      const [command, ...rest] = hosts.command(host) as [string, ...string[]];
      // mDNS tells only private addresses, and needs a route for its multicast.
      const address = `10.77.0.${host + 1}`;
      execFileSync(command, [...rest, 'ip', 'address', 'add', `${address}/24`, 'dev', 'eth0']);
      execFileSync(command, [...rest, 'ip', 'route', 'add', '224.0.0.0/4', 'dev', 'eth0']);
      const child = spawn(command, [...rest, process.execPath, ...execArgv, worker, `agent-${host}`, mesh, address], {
        env: { ...process.env, QUORATE_STATE_DIR: join(folder, `${host}`) },
        stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      });
      await nextMessage(child);
      return child;
    };
    const [a, b, other] = await Promise.all([start(0, 'lan'), start(1, 'lan'), start(2, 'other')]);
    const nodes = [a, b, await start(3, 'lan')];
    const agreed = { agents: 3, group: expect.any(String), rivals: 0 };
    const agreeing = expect.poll(() => Promise.all(nodes.map(ask))).toEqual([agreed, agreed, agreed]);
    const ends = nodes.map((node) => once(node, 'exit').then(([code]) => expect.fail(`A node ended with ${code}.`)));
    await Promise.race([agreeing, ...ends]);
    expect(new Set((await Promise.all(nodes.map(ask))).map(({ group }) => group)).size).toBe(1);
    expect(await ask(other)).toEqual({ ...agreed, agents: 1 });
  },
);
