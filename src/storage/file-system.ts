/** The file operations that differ between systems, disks and runtimes. */
import { fsync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { promisify } from 'node:util';

/** The part of a `FileHandle` that works everywhere. */
export type OpenFile = Pick<FileHandle, 'read' | 'readFile' | 'write' | 'writeFile' | 'stat' | 'sync' | 'close'> &
  AsyncDisposable;

/** Opens a file. Yarn's Plug'n'Play has file handles of its own, which lack `sync` and disposal, so this adds both. */
export async function openFile(path: string, flags: 'r' | 'r+' | 'wx', mode?: number): Promise<OpenFile> {
  const handle = await open(path, flags, mode);
  const ownSync = handle.sync.bind(handle);
  const sync = async (): Promise<void> => {
    try {
      // This comes first, because the permission model of Node.js 24 allows no other way.
      await ownSync();
    } catch (error) {
      if ((error as Error).message !== 'Method not implemented.') throw error;
      await promisify(fsync)(handle.fd);
    }
  };
  return Object.assign(handle, { sync, [Symbol.asyncDispose]: () => handle.close() });
}
