/**
 * `src/storage/chunk-file.ts` on the disk of the running process. The product's own `WriteBehindStore` runs on it.
 * As in SQLite, a write that a crash interrupts is there whole, or not at all.
 */

import { dirname } from 'node:path';
import { QuorateError } from '../../../../src/base/errors.ts';
import * as realChunkFiles from '../../../../src/storage/chunk-file.ts';
import { unusable } from '../../../../src/storage/whole-file.ts';
import { type Changes, WriteBehindStore } from '../../../../src/storage/write-behind.ts';
import { type Disk, type File, failure } from './disk.ts';
import { call, inPlaceOf, makeDirectories, syncMs, writing } from './files.ts';

const fileAt = (disk: Disk, path: string) => disk.find(path) as File | undefined;

function chunksOf(file: File | undefined, path: string): ReadonlyMap<string, Uint8Array> {
  if (file === undefined) return new Map();
  if (file.chunks !== undefined) return file.chunks;
  throw new QuorateError('DATA_DIR_UNUSABLE', `The file ${path} is damaged.`, { path, reason: 'damaged' });
}

function viewOf(chunks: () => ReadonlyMap<string, Uint8Array>) {
  chunks();
  return {
    get: (name: string) => chunks().get(name)?.slice(),
    has: (name: string) => chunks().has(name),
    names: (after: string, limit: number) =>
      [
        ...chunks()
          .keys()
          .filter((name) => name > after),
      ]
        .sort()
        .slice(0, limit),
    close: () => call(() => undefined),
  };
}

function create(disk: Disk, path: string): File {
  makeDirectories(disk, dirname(path));
  const file = Object.assign(disk.create(path, 0o600), { chunks: new Map() });
  disk.sync(file);
  return file;
}

export const chunkFiles = inPlaceOf(realChunkFiles, {
  async openChunkFile(path: string) {
    let file = await call((disk) => fileAt(disk, path));
    const write = (disk: Disk, changes: Changes): void => {
      if (file === undefined && changes.values().every((bytes) => bytes === undefined)) return;
      if (disk.isFull) throw failure('ENOSPC', path);
      file ??= create(disk, path);
      const chunks = chunksOf(file, path) as Map<string, Uint8Array>;
      for (const [name, bytes] of changes) {
        file.size += (bytes?.length ?? 0) - (chunks.get(name)?.length ?? 0);
        if (bytes === undefined) chunks.delete(name);
        else chunks.set(name, new Uint8Array(bytes));
      }
    };
    return new WriteBehindStore({
      ...viewOf(() => chunksOf(file, path)),
      get bytes() {
        return file?.size ?? 0;
      },
      write: (changes) =>
        writing('chunks', (disk) => write(disk, changes)).catch((error) => Promise.reject(unusable(path, error))),
    });
  },
  viewChunkFile: (path: string) =>
    call((disk) => {
      const copy = new Map(chunksOf(fileAt(disk, path), path));
      return viewOf(() => copy);
    }),
  removeChunkFile: (path: string) =>
    call((disk) => {
      const file = fileAt(disk, path);
      if (file === undefined) return;
      disk.name(path, undefined);
      disk.sync(file);
    }, syncMs),
});
