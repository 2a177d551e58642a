/** The reference: a NATS leaf node with JetStream. It mirrors the hub's prices, and the hub sources its sales. */
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Device } from './device.ts';
import { until } from './programs.ts';

const server = process.env['NATS_SERVER'] ?? 'nats-server';

async function startServer(
  inside: readonly string[],
  directory: string,
  domain: string,
  leafnodes: object,
): Promise<number> {
  const file = `${directory}.json`;
  const config = { listen: '127.0.0.1:4222', jetstream: { store_dir: directory, domain }, leafnodes };
  writeFileSync(file, JSON.stringify(config, undefined, 2));
  const [command = '', ...words] = [...inside, server, '--config', file];
  const child = spawn(command, words);
  let log = '';
  child.stderr.on('data', (text) => {
    log += text;
  });
  child.on('exit', () => assert.fail(`${server} has ended:\n${log}`));
  await until(server, async () => log.includes('Server is ready'));
  return child.pid as number;
}

function request(inside: readonly string[], subject: string, body: object): { state?: { messages: number } } {
  const client = [process.execPath, join(import.meta.dirname, 'nats-client.ts')];
  const [command = '', ...words] = [...inside, ...client, subject, JSON.stringify(body)];
  const reply = JSON.parse(execFileSync(command, words, { encoding: 'utf8', timeout: 60_000 }));
  assert.ifError(reply.error);
  return reply;
}

/** Resolves when the hub has a sale, and the leaf node a price. Without NATS, it resolves with undefined. */
export async function startLeafNode(
  folder: string,
  device: Device,
): Promise<{ device: Device; pid: number } | undefined> {
  if (spawnSync(server, ['--version']).status !== 0) {
    console.error(`${server} was not found. Install Debian's package nats-server, or set NATS_SERVER.`);
    return undefined;
  }
  const hub: readonly string[] = [];
  const leaf = device.inside;
  const address = `${device.gateway}:7422`;
  await startServer(hub, join(folder, 'nats'), 'hub', { listen: address });
  const pid = await startServer(leaf, device.disk, 'leaf', { remotes: [{ url: `nats-leaf://${address}` }] });

  const streams = [
    { name: 'prices', from: hub, to: leaf, copy: { mirror: { name: 'prices', external: { api: '$JS.hub.API' } } } },
    { name: 'sales', from: leaf, to: hub, copy: { sources: [{ name: 'sales', external: { api: '$JS.leaf.API' } }] } },
  ];
  for (const { name, from, to, copy } of streams) {
    request(from, `$JS.API.STREAM.CREATE.${name}`, { name, subjects: [`${name}.tea`] });
    request(to, `$JS.API.STREAM.CREATE.${name}`, { name, ...copy });
    request(from, `${name}.tea`, { price: 3 });
    await until(name, async () => request(to, `$JS.API.STREAM.INFO.${name}`, {}).state?.messages === 1, 500);
  }
  return { device, pid };
}
