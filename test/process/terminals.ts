/** `quorate up` in the terminals of one or more machines. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect } from 'vitest';
import { QuorateProcess } from './quorate-process.ts';

export let folder: string;
export let processes: QuorateProcess[];

/** Gives each test of the calling file a new folder, and ends its processes. */
export function setUpTerminals(): void {
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-site-'));
    processes = [];
  });
  afterEach(async () => {
    await Promise.all(processes.map((one) => one.destroy()));
    rmSync(folder, { recursive: true, force: true });
  });
}

/** As a user of that machine. */
export const startOn = (machine: string, ...args: string[]): QuorateProcess =>
  new QuorateProcess(args, join(folder, 'run'), { QUORATE_STATE_DIR: join(folder, machine) });
export const start = (...args: string[]): QuorateProcess => startOn('state', ...args);

/** What `up` calls its node. */
export const nameOf = async (node: QuorateProcess): Promise<unknown> => (await node.json({ event: 'ready' }))['name'];

export async function up(count: number): Promise<QuorateProcess[]> {
  const started = Array.from({ length: count }, () => start('up', '--json'));
  processes.push(...started);
  await Promise.all(started.map((one) => one.json({ event: 'ready' })));
  return started;
}

/** Takes a lock through that node; its fencing token. */
export async function lock(node: QuorateProcess): Promise<number> {
  const print = ['--', process.execPath, '-p', 'process.env.QUORATE_TOKEN'];
  const { out, err } = await start('lock', 'deploy', '--timeout', '60000', '--node', String(node.pid), ...print).ended;
  expect(err).toBe('');
  return Number(out);
}
