/** The file that names a directory's owner, and tells whether that process still runs although its lock is free. */
import {
  type BigIntStats,
  closeSync,
  constants,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { attempt, codeOf, isSystemError } from '../base/catching.ts';
import { isDeniedByDeno } from '../base/runtimes.ts';
import { systemOf } from '../base/system.ts';

const { O_CREAT, O_EXCL, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants;

export const thisProcess = (): string => `process ${process.pid} on ${hostname()}`;

/** Containers with one host name may still number their processes apart. Only Linux has such namespaces. */
const pidNamespace = (): string => ask(() => readlinkSync('/proc/self/ns/pid')) ?? 'pid:[]';

/** Returns undefined if the system has no answer, or does not give it to this process. */
const ask = <T>(question: () => T): T | undefined => attempt(question, isRefusal);
const isRefusal = (error: unknown): boolean => codeOf(error) !== undefined || isDeniedByDeno(error);

/** Replaces the file with one that names this process. Keep the descriptor open for as long as it is the owner. */
export function createOwnerFile(file: string): number {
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

/** Judges the process that the file names. `unknown` is one that will renew its lock if it still runs. */
export function stateOfOwner(file: string, lockFile: string): 'running' | 'gone' | 'unknown' {
  if (!systemOf().dropsLocksOnClose) return 'gone';
  const text = ask(() => readFileSync(file, 'utf8')) ?? '';
  const [, pid, host, namespace] = /^process (\d{1,9}) on (.*?)(?: \((pid:.*)\))?\n/.exec(text) ?? [];
  if (pid === undefined) return 'gone';
  // SQLite itself keeps the threads of this process apart.
  const isOwnPid = Number(pid) === process.pid;
  if (!isOwnPid && (hasOpen(pid, lockFile) || isFlocked(file))) return 'running';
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
