/**
 * Keeps a directory to one writer, although the application can drop its lock, or delete or replace its files.
 *
 * A new owner replaces the owner's file before it reads anything. A writer passes a *fence* after each write, which
 * checks that this file is still its own. So whatever it confirms, the next owner finds (decision 59).
 */
import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { attempt, codeOf, isSystemError } from '../base/catching.ts';
import { QuorateError } from '../base/errors.ts';
import { isDeniedByDeno } from '../base/runtimes.ts';
import { systemOf } from '../base/system.ts';
import { type FileLock, lockFile, renewalMs } from './file-lock.ts';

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

const { O_CREAT, O_EXCL, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;

export const thisProcess = (): string => `process ${process.pid} on ${hostname()}`;

/** Containers with one host name may still number their processes apart. Only Linux has such namespaces. */
const pidNamespace = (): string => ask(() => readlinkSync('/proc/self/ns/pid')) ?? 'pid:[]';

/** Returns undefined if the system has no answer, or does not give it to this process. */
const ask = <T>(question: () => T): T | undefined => attempt(question, isRefusal);
const isRefusal = (error: unknown): boolean => codeOf(error) !== undefined || isDeniedByDeno(error);

/** Replaces the owner's file with one that names this process. Keep the descriptor open for as long as it is the owner. */
function createOwnerFile(file: string): number {
  const create = (lockFlag = 0): number => {
    // The previous owner notices a new file, and a write to the old one would follow a link.
    rmSync(file, { force: true });
    return openSync(file, O_WRONLY | O_CREAT | O_EXCL | lockFlag, 0o600);
  };
  // Some network file systems refuse the flag.
  const descriptor = attempt(() => create(systemOf().lockFlag), isSystemError) ?? create();
  try {
    writeSync(descriptor, `${thisProcess()} (${pidNamespace()})\n`);
    return descriptor;
  } catch (error) {
    closeSync(descriptor);
    throw error;
  }
}

/** Judges the process that the owner's file names, whose lock is free. An `unknown` one renews it if it still runs. */
function stateOfOwner(file: string, lockPath: string): 'running' | 'gone' | 'unknown' {
  if (!systemOf().dropsLocksOnClose) return 'gone';
  const text = ask(() => readFileSync(file, 'utf8')) ?? '';
  const [, pid, host, namespace] = /^process (\d{1,9}) on (.*?)(?: \((pid:.*)\))?\n/.exec(text) ?? [];
  if (pid === undefined) return 'gone';
  // SQLite itself keeps the threads of this process apart.
  const isOwnPid = Number(pid) === process.pid;
  if (!isOwnPid && (hasOpen(pid, lockPath) || isFlocked(file))) return 'running';
  // Releases that name no namespace do not renew their locks.
  if (namespace === undefined) return 'gone';
  const isVisible = host === hostname() && namespace === pidNamespace();
  return isVisible && (isOwnPid || hasEnded(Number(pid))) ? 'gone' : 'unknown';
}

/** Linux lists the files that a process has open. */
function hasOpen(pid: string, file: string): boolean {
  const folder = `/proc/${pid}/fd`;
  const leadsToFile = (link: string): boolean =>
    basename(readlinkSync(link)) === basename(file) && isAt(file, statSync(link, { bigint: true }));
  return (ask(() => readdirSync(folder)) ?? []).some((name) => ask(() => leadsToFile(`${folder}/${name}`)));
}

/** macOS has locks that belong to one descriptor, so no other code can drop them. */
function isFlocked(file: string): boolean {
  const { lockFlag } = systemOf();
  return (
    lockFlag !== undefined && failsWith('EAGAIN', () => closeSync(openSync(file, O_RDONLY | O_NONBLOCK | lockFlag)))
  );
}

const hasEnded = (pid: number): boolean => failsWith('ESRCH', () => process.kill(pid, 0));

function failsWith(code: string, call: () => unknown): boolean {
  try {
    call();
    return false;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return codeOf(error) === code;
  }
}

/** Reports whether the path leads to that very file. The file must be open, or a new one could have its number. */
export function isAt(path: string, { dev, ino }: BigIntStats): boolean {
  const found = attempt(() => statSync(path, { bigint: true }), 'ENOENT', 'ENOTDIR');
  return found?.ino === ino && (found.dev === dev || !systemOf().hasDeviceIds);
}
