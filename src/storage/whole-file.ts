/** Creates folders and writes files atomically, even across a crash, and explains file system errors. */
import { randomBytes } from 'node:crypto';
import { mkdir, rm, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { codeOf, ignoring } from '../base/catching.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import { isDeniedByDeno } from '../base/runtimes.ts';
import { type System, systemOf } from '../base/system.ts';
import { isSyncForbidden, lacksHardLinks, linkFile, openFile, renameFile, syncDirectory } from './file-system.ts';
import { fenceOf } from './ownership.ts';

type Content = string | Uint8Array | AsyncIterable<Uint8Array>;

/**
 * Creates a folder (0700) and its parents, unless they exist. Each is synced into its parent, or a power cut could take
 * it away with all its synced files. `mkdir` with `recursive` never returns if a parent admits no folders, as in `/proc`.
 */
export async function makeDirectory(path: string): Promise<void> {
  const parent = dirname(resolve(path));
  const make = async (): Promise<void> => {
    try {
      await mkdir(path, { mode: 0o700 });
    } catch (error) {
      if (codeOf(error) === 'EEXIST' && (await stat(path)).isDirectory()) return;
      throw error;
    }
    // A process may be allowed to create a folder in a parent that it may not open.
    await syncDirectory(parent).catch(ignoring('EACCES', 'EPERM', 'ERR_ACCESS_DENIED', isDeniedByDeno));
  };
  try {
    await make();
  } catch (error) {
    if (codeOf(error) !== 'ENOENT' || parent === resolve(path)) throw error;
    await makeDirectory(parent);
    await make();
  }
}

/** Creates a file (0600) whose content is on disk before its name appears. Returns false if the file exists. */
export async function createWhole(file: string, content: Content): Promise<boolean> {
  const temporary = await writeTemporary(file, content);
  try {
    await linkFile(temporary, file);
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false;
    throw error;
  } finally {
    await rm(temporary, { force: true });
  }
  await syncDirectory(dirname(file));
  return true;
}

/** Replaces a file's content atomically and durably. A crash leaves either the old content or the new. */
export async function replaceWhole(file: string, content: string | Uint8Array): Promise<void> {
  const temporary = await writeTemporary(file, content);
  try {
    await renameOver(temporary, file);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(dirname(file));
}

/** Renames a file, unless this node has lost the directory. */
export async function renameOver(from: string, to: string, system: System = systemOf()): Promise<void> {
  const fence = fenceOf(to);
  await renameFile(from, to, fence, system);
  fence();
}

/** Overwrites the start of a file, which needs no free space. A write of less than one disk sector is atomic. */
export async function overwrite(file: string, content: string): Promise<void> {
  const handle = await openFile(file, 'r+');
  try {
    await handle.write(content, 0);
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Resolves with undefined when the file or folder isn't there. */
export const ifThere = <T>(reading: Promise<T>): Promise<T | undefined> => reading.catch(ignoring('ENOENT'));

/** Returns whether `name` is the name of a temporary file created by this module. */
export const isTemporary = (name: string): boolean => /\.\d+\.[0-9a-f]{8}\.tmp$/.test(name);

async function writeTemporary(file: string, content: Content): Promise<string> {
  fenceOf(file)();
  const temporary = `${file}.${process.pid}.${randomBytes(4).toString('hex')}.tmp`;
  const handle = await openFile(temporary, 'wx', 0o600);
  try {
    const pieces = typeof content === 'string' || content instanceof Uint8Array ? [content] : content;
    // Each call continues where the last one ended.
    for await (const piece of pieces) await handle.writeFile(piece);
    await handle.sync();
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  } finally {
    await handle.close();
  }
  return temporary;
}

const fullCodes: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT']);
const notPermitted = 'this user may not read and write it. Change its owner or mode, or choose another directory';
const notADirectory = 'it is not a directory. Choose another path';
const reasons: Readonly<Record<string, string>> = {
  EACCES: notPermitted,
  EPERM: notPermitted,
  ENOTDIR: notADirectory,
  EEXIST: notADirectory,
  ENOSPC: 'the disk is full. Free some space',
  EDQUOT: "the user's disk quota is used up. Free some space",
  EMFILE: 'this process has too many files open. Raise the limit (ulimit -n)',
  EROFS: 'the file system is read-only. Choose another directory',
};

/** Returns advice for a full disk or an exhausted quota, and undefined for any other error. */
export function whyOfDisk(error: unknown): string | undefined {
  const code = codeOf(error);
  return code !== undefined && fullCodes.has(code) ? reasons[code] : undefined;
}

/** Returns advice if the disk or the runtime cannot write files safely, and undefined for any other error. */
export function whyUnsupported(error: unknown): string | undefined {
  if (lacksHardLinks(error))
    return 'its file system has no hard links, which Quorate needs to create files atomically. Choose one that has them, such as ext4, APFS or NTFS';
  if (isSyncForbidden(error))
    return 'the permission model of Node.js forbids syncing files, so a power cut could lose confirmed writes. Start Node.js without --permission, or connect to another process with quorate/client';
  return undefined;
}

/** Returns `DATA_DIR_UNUSABLE` for an error of the file system; coded errors pass unchanged. */
export function unusable(path: string, error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const code = codeOf(error);
  const why = whyUnsupported(error) ?? reasons[code ?? ''] ?? messageOf(error);
  const message = `The data directory ${path} cannot be used: ${why}.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { path, code }, { cause: error });
}

/** The error of a write to an open file that the next start would not find. */
export function replacedFile(path: string): QuorateError {
  const message = `The file ${path} was deleted, moved or replaced while this node wrote to it. Keep clean-ups and copies out of the data directory. If no other node has its content, restore a backup.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { path });
}
