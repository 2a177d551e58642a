/** Beacons find each other by real multicast, between network namespaces that have no route for it. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import { Hosts, whyNoHosts } from './hosts.ts';

const reason = await whyNoHosts();
const worker = join(import.meta.dirname, 'beacon-worker.ts');

function ask(child: ChildProcess, order = '?'): Promise<{ heard: string[]; problem: unknown; bytesSent: number }> {
  child.send(order);
  return nextMessage(child);
}
const heardBy = (child: ChildProcess) => expect.poll(async () => (await ask(child)).heard);

it.skipIf(reason !== undefined)('beacons meet on each network that they listen on, also a later one', async () => {
  const hosts = await Hosts.create(2);
  onTestFinished(() => hosts.stop());
  const [here, there] = [hosts.address(0), hosts.address(1)];
  const on = (host: number, ...line: string[]): [string, string[]] => [
    'ip',
    [...hosts.command(host).slice(1), ...line],
  ];
  const cable = (state: string) => execFileSync(...on(1, 'ip', 'link', 'set', 'eth0', state));
  const start = async (host: number, name: string, listen: string): Promise<ChildProcess> => {
    const line = on(host, process.execPath, ...execArgv, worker, name, 'g'.repeat(22), listen);
    const child = spawn(...line, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    await nextMessage(child);
    return child;
  };

  cable('down');
  const [till, local, late] = await Promise.all([
    start(0, 'till', '0.0.0.0:4001'),
    start(0, 'local', '127.0.0.1:4002'),
    start(1, 'late', 'ws://0.0.0.0:4003'),
  ]);
  await expect.poll(() => ask(late)).toMatchObject({ heard: [], problem: expect.stringContaining('no network') });
  await heardBy(local).toEqual(['till /ip4/127.0.0.1/tcp/4001']);

  await ask(local, 'send junk');
  cable('up');
  await heardBy(till).toEqual([`late /ip4/${there}/tcp/4003/ws`, 'local /ip4/127.0.0.1/tcp/4002']);
  await expect.poll(() => ask(late)).toMatchObject({ heard: [`till /ip4/${here}/tcp/4001`], problem: null });

  // Thirty questions get an answer, but not thirty.
  const sent = async (): Promise<number> => (await ask(till)).bytesSent;
  const before = await sent();
  await ask(late, 'search often');
  await ask(local, 'search often');
  await expect.poll(sent).toBeGreaterThan(before);
  expect((await sent()) - before).toBeLessThan(3_000);

  await hosts.move(1);
  await heardBy(till).toContain(`late /ip4/${hosts.address(1)}/tcp/4003/ws`);
  expect((await ask(late)).heard).toEqual([`till /ip4/${here}/tcp/4001`]);
  expect((await ask(local)).heard).toEqual(['till /ip4/127.0.0.1/tcp/4001']);

  expect(await ask(till)).toMatchObject({ problem: null, bytesReceived: expect.toSatisfy((bytes) => bytes < 60_000) });

  till.send('stop');
  expect(await once(till, 'exit')).toEqual([0, null]);
});
