/**
 * The file operations that differ between systems, disks and runtimes: handles, syncing, linking, renaming and free
 * space. A rule in `biome.json` keeps other files from importing them from Node.js. Only the log (`log-files.ts`) and
 * the thread in `chunk-writer.ts`, which can import nothing, sync their own writes.
 */
import { chmodSync, existsSync, fsync, linkSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { type FileHandle, link, open, rename, statfs } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { codeOf, ignoring } from '../base/catching.ts';
import { messageOf } from '../base/errors.ts';
import { type System, systemOf } from '../base/system.ts';

/** The part of a `FileHandle` that works everywhere. */
export type OpenFile = Pick<
  FileHandle,
  'fd' | 'read' | 'readFile' | 'write' | 'writeFile' | 'stat' | 'sync' | 'close'
> &
  AsyncDisposable;

/** Opens a file. Yarn's Plug'n'Play has file handles of its own, which lack `sync` and disposal, so this adds both. */
export async function openFile(path: string, flags: 'r' | 'r+' | 'wx', mode?: number): Promise<OpenFile> {
  const handle = await open(path, flags, mode);
  const ownSync = handle.sync.bind(handle);
  const sync = async (): Promise<void> => {
    try {
      await ownSync();
    } catch (error) {
      if ((error as Error).message !== 'Method not implemented.') throw error;
      await promisify(fsync)(handle.fd);
    }
  };
  return Object.assign(handle, { sync, [Symbol.asyncDispose]: () => handle.close() });
}

/** Makes the changes to a directory's names durable. On Windows, `linkFile` and `renameFile` flush the file instead. */
export async function syncDirectory(path: string): Promise<void> {
  if (!systemOf().syncsDirectories) return;
  const handle = await openFile(path, 'r');
  await handle.sync().finally(() => handle.close());
}

/** Gives a file a second name. Rejects with `EEXIST` if that is taken. */
export async function linkFile(from: string, to: string, system: System = systemOf()): Promise<void> {
  await link(from, to);
  await flushName(to, system);
}

/** Renames a file, and replaces any that has the new name. `check` runs before each attempt, and may throw. */
export async function renameFile(from: string, to: string, check: () => void, system: System): Promise<void> {
  await whenNotInUse(system, () => {
    check();
    return rename(from, to);
  });
  await flushName(to, system);
}

/** Renames a file or a folder whose new name need not survive a power cut. */
export const move = (from: string, to: string): Promise<void> => rename(from, to);

/** On Windows, a new name is not yet on disk when libuv returns. Flushing the file also flushes its metadata. */
async function flushName(file: string, system: System): Promise<void> {
  if (system.syncsDirectories) return;
  // In a shared folder, another process may already have removed the file.
  const handle = await whenNotInUse(system, () => openFile(file, 'r+')).catch(ignoring('ENOENT'));
  await handle?.sync().finally(() => handle.close());
}

const inUse: ReadonlySet<string | undefined> = new Set(['EPERM', 'EACCES', 'EBUSY']);
/** The pauses double up to this, so they add up to five seconds. */
const longestPauseMs = 2_560;

/** On Windows, repeats a call while another reader has its file open, such as a backup or a virus scanner. */
async function whenNotInUse<T>(system: System, call: () => Promise<T>): Promise<T> {
  for (let pauseMs = 5; ; pauseMs *= 2) {
    try {
      return await call();
    } catch (error) {
      if (system.replacesOpenFiles || !inUse.has(codeOf(error)) || pauseMs > longestPauseMs) throw error;
    }
    await pause(pauseMs);
  }
}

interface Replacement {
  /** The path at which the content is written first. */
  readonly temporary: string;
  /** Default 0600. */
  readonly mode?: number;
  /** Whether the file must be whole after a power cut. Default true. */
  readonly flush?: boolean;
}

/** Replaces a small file atomically, for callers that cannot wait. A power cut may bring the old content back. */
export function replaceSync(
  file: string,
  content: string | Uint8Array,
  { temporary, mode, flush = true }: Replacement,
): void {
  // Create the file anew, because a write would follow a link.
  rmSync(temporary, { force: true });
  try {
    writeFileSync(temporary, content, { mode: 0o600, flush, flag: 'wx' });
    if (mode !== undefined) chmodSync(temporary, mode);
    renameSync(temporary, file);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
}

/** Creates a small file (0600) atomically, unless it exists. If several processes race, the first one wins. */
export function createSync(file: string, content: string): void {
  const temporary = `${file}.${process.pid}.new`;
  writeFileSync(temporary, content, { mode: 0o600, flush: true });
  try {
    linkSync(temporary, file);
  } catch (error) {
    if (!existsSync(file)) throw error;
  } finally {
    rmSync(temporary);
  }
}

/** Returns the space that this user can still fill on a directory's disk. */
export async function freeBytesIn(directory: string): Promise<number> {
  const { bavail, frsize } = await statfs(directory);
  // The unit is `frsize`. In Docker Desktop's shared folders, `bsize` is larger.
  return bavail * frsize;
}

/** What `link` fails with on a disk without hard links. `EISDIR` is libuv's name for the error of Windows. */
const noLinks: ReadonlySet<string | undefined> = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EISDIR']);

export const lacksHardLinks = (error: unknown): boolean =>
  noLinks.has(codeOf(error)) && (error as NodeJS.ErrnoException).syscall === 'link';

/** Reports whether the permission model of Node.js has refused a sync. No flag allows one. */
export const isSyncForbidden = (error: unknown): boolean =>
  codeOf(error) === 'ERR_ACCESS_DENIED' && /^f(data)?sync/.test(messageOf(error));

/** Returns the magic number of the file system that has this path. It means something only on Linux. */
export const fileSystemTypeOf = async (path: string): Promise<number> => (await statfs(path)).type;
