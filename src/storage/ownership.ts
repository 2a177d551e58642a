/**
 * Keeps a directory to one writer, although the application can drop its lock, or delete or replace its files.
 *
 * A new owner replaces the owner's file before it reads anything. A writer passes a *fence* after each write, which
 * checks that this file is still its own. So whatever it confirms, the next owner finds (decision 59).
 */
import { closeSync, fstatSync, rmSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { attempt, isSystemError } from '../base/catching.ts';
import { QuorateError } from '../base/errors.ts';
import { type FileLock, lockFile, renewalMs } from './file-lock.ts';
import { createOwnerFile, isAt, stateOfOwner } from './owner-file.ts';

/** Throws `DATA_DIR_UNUSABLE` from the moment at which the directory is lost. */
export type Fence = () => void;

export interface Ownership {
  /** Resolves with the reason if the directory is lost before `release`. */
  readonly lost: Promise<QuorateError>;
  release(): void;
}

/** Two full paths in the directory. */
export interface OwnerFiles {
  readonly lock: string;
  readonly owner: string;
}

/** The directories that this thread owns. */
const fences = new Map<string, Fence>();

/** Returns the fence of the owned directory that contains the path. Elsewhere, as for a backup's file, all may pass. */
export function fenceOf(path: string): Fence {
  for (let folder = resolve(path); ; folder = dirname(folder)) {
    const fence = fences.get(folder);
    if (fence !== undefined || folder === dirname(folder)) return fence ?? (() => undefined);
  }
}

const lookMs = 50;
/** An owner that cannot be seen, as in another container, has three chances to renew its lock. */
const maxLooks = (3 * renewalMs) / lookMs;

/** Becomes the owner of the directory. Returns undefined if it has one. */
export async function takeOwnership(files: OwnerFiles): Promise<Ownership | undefined> {
  for (let looks = 0; ; looks++) {
    const lock = lockFile(files.lock);
    if (lock === undefined) return undefined;
    let isRunning: boolean;
    try {
      const state = stateOfOwner(files.owner, files.lock);
      if (state === 'gone' || (state === 'unknown' && looks === maxLooks)) return own(files, lock);
      isRunning = state === 'running';
    } catch (error) {
      lock.release();
      throw error;
    }
    lock.release();
    if (isRunning) return undefined;
    await pause(lookMs);
  }
}

function own(files: OwnerFiles, lock: FileLock): Ownership {
  const path = dirname(files.lock);
  const locked = statSync(files.lock, { bigint: true });
  const descriptor = createOwnerFile(files.owner);
  const written = fstatSync(descriptor, { bigint: true });
  const lost = Promise.withResolvers<QuorateError>();
  let failure: QuorateError | undefined;
  let isReleased = false;
  const fence: Fence = () => {
    if (failure !== undefined) throw failure;
    if (isAt(files.owner, written) && isAt(files.lock, locked)) return;
    failure = lostDirectory(path);
    if (!isReleased) lost.resolve(failure);
    throw failure;
  };
  fences.set(path, fence);
  // An idle node must notice too. `lost` reports the loss, and health reports a failing disk.
  const timer = setInterval(() => attempt(fence, 'DATA_DIR_UNUSABLE', isSystemError), renewalMs).unref();
  return {
    lost: lost.promise,
    release() {
      isReleased = true;
      clearInterval(timer);
      if (fences.get(path) === fence) fences.delete(path);
      try {
        // Remove the file while the lock is still held, before the next owner writes its own.
        if (isAt(files.owner, written)) rmSync(files.owner, { force: true });
      } finally {
        closeSync(descriptor);
        lock.release();
      }
    },
  };
}

function lostDirectory(path: string): QuorateError {
  const message = `This node has lost its data directory ${path}: its files were deleted, moved or replaced, or another process took it. The node confirms nothing more. Check what is in the directory, and start the node again.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { path, reason: 'lost' });
}
