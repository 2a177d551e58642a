/** The file layer on systems, disks and runtimes that differ from this one. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { isSystemError } from '../../src/base/catching.ts';
import { systemOf } from '../../src/base/system.ts';
import { lookAtDisk } from '../../src/storage/disk-room.ts';
import { linkFile, openFile } from '../../src/storage/file-system.ts';
import { FolderStore } from '../../src/storage/objects/folder-store.ts';
import { renameOver } from '../../src/storage/whole-file.ts';

let folder: string;
let file: string;
beforeEach(() => {
  folder = fs.mkdtempSync(join(tmpdir(), 'quorate-files-'));
  file = join(folder, 'file');
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  fs.rmSync(folder, { recursive: true });
});

const refusal = (code: string, syscall?: string) => Object.assign(new Error(code), { code, syscall });

function changeHandles(changes: object): void {
  const { open } = fs.promises;
  vi.spyOn(fs.promises, 'open').mockImplementation(async (...given) => Object.assign(await open(...given), changes));
  syncBuiltinESMExports();
}

it("syncs and closes the file handles of Yarn's Plug'n'Play", async () => {
  const missing = (): never => {
    throw new Error('Method not implemented.');
  };
  const fsync = vi.spyOn(fs, 'fsync');
  changeHandles({ sync: missing, datasync: missing, utimes: missing, [Symbol.asyncDispose]: undefined });
  const handle = await openFile(file, 'wx');
  await handle.sync();
  expect(fsync).toHaveBeenCalledOnce();
  await handle[Symbol.asyncDispose]();
  await expect(handle.stat()).rejects.toMatchObject({ code: 'EBADF' });
  expect(await new FolderStore(folder).create('key', Uint8Array.of(1))).toBe(true);
});

it('never repeats a failed sync, which could succeed although the data is lost', async () => {
  changeHandles({ sync: () => Promise.reject(refusal('EIO', 'fsync')) });
  await using handle = await openFile(file, 'wx');
  await expect(handle.sync()).rejects.toMatchObject({ code: 'EIO' });
});

it("recognises a system error from another realm, such as Jest's", () => {
  expect(isSystemError(runInNewContext(`Object.assign(new Error(), { syscall: 'open' })`))).toBe(true);
  expect([new Error(), null, 'syscall'].some(isSystemError)).toBe(false);
});

it("measures the free space in Docker Desktop's shared folders", async () => {
  vi.spyOn(fs.promises, 'statfs').mockResolvedValue({ bavail: 10_000, bsize: 1 << 20, frsize: 4_096 } as never);
  syncBuiltinESMExports();
  expect(await lookAtDisk(folder)).toEqual({ freeBytes: 40_960_000 });
});

it.each([
  ['rename', renameOver],
  ['link', linkFile],
])('flushes a file after a %s on Windows, also if a scanner has it open at first', async (_, name) => {
  fs.writeFileSync(`${file}.next`, 'content');
  const sync = vi.fn(async () => undefined);
  changeHandles({ sync });
  vi.mocked(fs.promises.open).mockRejectedValueOnce(refusal('EBUSY', 'open'));
  await name(`${file}.next`, file, systemOf('win32'));
  expect(fs.promises.open).toHaveBeenLastCalledWith(file, 'r+', undefined);
  expect(sync).toHaveBeenCalledOnce();
});
