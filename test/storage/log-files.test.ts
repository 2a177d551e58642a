import fs from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openLogFiles } from '../../src/storage/log-files.ts';

async function newFiles() {
  const directory = await mkdtemp(join(tmpdir(), 'quorate-log-files-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return openLogFiles(directory);
}

it.each([0, 1, 3_996, 300_000])('reserves exactly %i bytes, after those that it has', async (length) => {
  const files = await newFiles();
  const file = await files.create('log');
  await file.write(Buffer.alloc(100, 1), 0);
  await file.reserve!(100, length);
  await file.close();
  expect(Buffer.compare((await files.read('log'))!, Buffer.alloc(100 + length).fill(1, 0, 100))).toBe(0);
});

it('gives each write in flight a descriptor of its own, so that neither takes the error of the other', async () => {
  const write = vi.spyOn(fs, 'write');
  syncBuiltinESMExports();
  onTestFinished(() => {
    write.mockRestore();
    syncBuiltinESMExports();
  });
  const files = await newFiles();
  const file = await files.create('log', { overlaps: true });
  for (const at of [0, 2]) await Promise.all([at, at + 1].map((offset) => file.write(Uint8Array.of(offset), offset)));
  await file.close();
  const [first, second, ...later] = write.mock.calls.map(([fd]) => fd);
  expect(second).not.toBe(first);
  expect(later).toEqual([first, second]);
  expect([...(await files.read('log'))!]).toEqual([0, 1, 2, 3]);
});
