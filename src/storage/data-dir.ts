/** Gives each data directory a single owner, by locking a file in it. */

import { constants } from 'node:fs';
import { access, readdir, readFile, rm, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { codeOf, ignoring, isSystemError } from '../base/catching.ts';
import { checkPath } from '../base/checks/arguments.ts';
import { QuorateError } from '../base/errors.ts';
import { sqliteResultOf } from '../base/runtimes.ts';
import { checksummed, verified } from './checksum.ts';
import { lockFile } from './file-lock.ts';
import { type Ownership, takeOwnership, thisProcess } from './ownership.ts';
import { createWhole, ifThere, isTemporary, makeDirectory, unusable } from './whole-file.ts';

export const lockName = 'node.lock';
const ownerName = 'node.owner';

export interface DataDirLock extends Pick<Ownership, 'lost'> {
  /** Idempotent. */
  release(): Promise<void>;
}

/** Creates the directory (0700) when it is missing. Throws `DATA_DIR_UNUSABLE` and `INVALID_ARGUMENT`. */
export async function prepareDataDir(path: string): Promise<void> {
  checkPath('dataDir', path);
  try {
    await makeDirectory(resolve(path));
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK);
  } catch (cause) {
    throw unusable(path, codeOf(cause) === 'ENOENT' ? await whyNotMade(path, cause) : cause);
  }
}

/** Finds the real cause of a failed `mkdir`. On a read-only file system, Node.js reports only `ENOENT`. */
async function whyNotMade(path: string, cause: unknown): Promise<unknown> {
  let parent = resolve(path);
  for (;;) {
    parent = dirname(parent);
    try {
      await access(parent, constants.W_OK);
      return cause;
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') return error;
    }
  }
}

/**
 * Returns false if no process holds the directory's lock, or a process has only just taken it.
 * True may be stale, because a killed owner leaves its file behind.
 */
export async function hasOwner(path: string): Promise<boolean> {
  return (await stat(join(path, ownerName)).catch(ignoring(isSystemError))) !== undefined;
}

/** Reports whether the directory is certainly locked now. Unlike `lockDataDir`, it waits for no thread. */
export function isHeld(path: string): boolean {
  try {
    const lock = lockFile(join(path, lockName));
    lock?.release();
    return lock === undefined;
  } catch (error) {
    if (!isSystemError(error) && sqliteResultOf(error) === undefined) throw error;
    return false; // `lockDataDir` mends the cause, or reports it.
  }
}

/**
 * Creates the directory if it is missing, and locks it until `release` is called.
 * Throws `DATA_DIR_LOCKED`, which names the owner, or `DATA_DIR_UNUSABLE`.
 */
export async function lockDataDir(path: string): Promise<DataDirLock> {
  await prepareDataDir(path);
  const { lost, release } = await locked(path);
  await removeLeftovers(path);
  const letGo = async (): Promise<void> => release();
  let released: Promise<void> | undefined;
  return {
    lost,
    release: () => {
      released ??= letGo();
      return released;
    },
  };
}

/** The version of the directory layout. Raise it when an older Quorate would misread the files of a newer one. */
export const layout = 1;
/** The same files, encrypted. */
export const encryptedLayout = 2;
export const layoutName = 'layout';

/** Throws `DATA_DIR_UNUSABLE` if a newer Quorate has written to the directory. The caller must hold the lock. */
export async function checkLayout(path: string, expected: number = layout): Promise<void> {
  const file = join(path, layoutName);
  try {
    const content = await ifThere(readFile(file, 'utf8'));
    const found = content && (verified(content) ?? '');
    if (found === undefined) await createWhole(file, checksummed(`${expected}\n`));
    else if (Number(found) !== expected) throw new Error(otherLayout(found.trim()));
  } catch (error) {
    throw unusable(path, error);
  }
}

export function otherLayout(found: string): string {
  if (!(Number(found) > layout)) return `${layoutName} in it is damaged. Delete that file if no newer version ran here`;
  return `a newer version of Quorate has written it (layout ${found}; this one reads ${layout}). Start that version, or choose another directory`;
}

/** The folders that a node creates for its logs. */
const ownFolder = /^(mesh|home-[\w%-]+|((mesh|home-[\w%-]+)\/)?validator(-[0-9a-f]{16})?)$/;

/**
 * Returns the names in a data directory and in the node's own folders, with `/` as the separator. Other folders are not
 * entered: they may belong to the user or to another node, or be links that lead anywhere, also in a circle.
 */
export async function namesInDataDir(path: string, folder = ''): Promise<string[]> {
  const names = (await readdir(join(path, folder))).map((name) => (folder === '' ? name : `${folder}/${name}`));
  const below = names.filter((name) => ownFolder.test(name)).map((name) => namesInDataDir(path, name).catch(noFolder));
  return [...names, ...(await Promise.all(below)).flat()];
}

function noFolder(error: unknown): string[] {
  if (codeOf(error) === 'ENOTDIR' || codeOf(error) === 'ENOENT') return [];
  throw error;
}

/** Removes unused files left by a start or a compaction that was killed or ran out of disk space. */
async function removeLeftovers(path: string): Promise<void> {
  for (const name of (await namesInDataDir(path).catch(ignoring(isSystemError))) ?? []) {
    const file = join(path, name);
    // Only the owner of the lock writes a file of that name.
    const isLog = name.endsWith('.log.next');
    if (isLog || (isTemporary(name) && (await isOld(file))))
      await rm(file, { force: true }).catch(ignoring(isSystemError));
  }
}

/** Returns whether a temporary file is stale. A recent one may be a key that another process is still creating. */
async function isOld(file: string): Promise<boolean> {
  const found = await stat(file).catch(ignoring(isSystemError));
  return found !== undefined && Math.abs(Date.now() - found.mtimeMs) > 60_000;
}

async function locked(path: string): Promise<Ownership> {
  const owner = resolve(path, ownerName);
  try {
    const ownership = await takeOwnership({ lock: resolve(path, lockName), owner });
    if (ownership !== undefined) return ownership;
  } catch (error) {
    const { message } = error as Error;
    const why = `${lockName} in it cannot be locked: ${message}. Choose a directory on a local disk`;
    throw unusable(path, sqliteResultOf(error) === undefined ? error : new Error(why, { cause: error }));
  }
  const named = await readFile(owner, 'utf8').catch(ignoring(isSystemError));
  const holder = named?.replace(/\(pid:.*/, '').trim() || 'another node';
  const hint = ' That is this very process. If a dev server reloads your module, give createMesh reuse: true.';
  const message = `The data directory ${path} is in use by ${holder}. Stop it, or give this node a directory of its own.${holder === thisProcess() ? hint : ''}`;
  throw new QuorateError('DATA_DIR_LOCKED', message, { path, holder });
}
