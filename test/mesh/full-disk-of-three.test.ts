/** Three validators on real files, of which one finds its disk full. */
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ensureNodeKey } from '../../src/admin.ts';
import { beside, directory } from './mesh-nodes.ts';

/** All other directories have 30 GB free. */
function fillDisk(full: string): void {
  const statfs = vi.spyOn(files, 'statfs');
  statfs.mockImplementation(async (path) => ({ bavail: path === full ? 0 : 30e9, frsize: 1 }) as never);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
}

test('one full disk of three stops no write, also after its host has stopped, and all name that host', async () => {
  const dirs = await Promise.all([directory(), directory(), directory()]);
  const validators = await Promise.all(dirs.map((dir) => ensureNodeKey(dir)));
  fillDisk(dirs[2]);
  const options = (host: number) => ({ name: `host${host}`, dataDir: dirs[host]!, coordination: { validators } });
  const first = await beside([], options(0));
  const [, third] = await Promise.all([beside([first], options(1)), beside([first], options(2))]);
  const disks = () => first.health().findings.find(({ check }) => check === 'disks')?.found;
  await expect.poll(disks).toMatch(/full disk: host2$/);
  await expect.poll(async () => (await first.coordination.storage()).quotaBytes).toBeGreaterThan(9e9);
  await first.coordination.map('m').set('a', 'x'.repeat(2 << 20));
  await third.stop();
  await first.coordination.map('m').set('b', 'y'.repeat(2 << 20));
  expect(await first.coordination.storage()).toMatchObject({ level: 'ok', fullDisks: [third.id] });
});
