/** The file system interface of the log, and its real implementation. Tests substitute one that fails or crashes. */
import { constants, fdatasync, close as fsClose, open as fsOpen, write as fsWrite, writeSync } from 'node:fs';
import { mkdir, open, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { Sealing } from '../base/encoding/sealing.ts';
import { systemOf } from '../base/system.ts';
import { ifThere, renameOver, syncDirectory } from './whole-file.ts';

export interface LogFile {
  /**
   * Writes at `offset`, and resolves once the data is on disk. Returns the number of bytes written, which may be
   * fewer than given. `bytes` must not change until then.
   */
  write(bytes: Uint8Array, offset: number): Promise<number>;
  /** Like `write`, but blocks the thread. It is absent where a sync is a separate call, which takes milliseconds. */
  readonly writeNow?: ((bytes: Uint8Array, offset: number) => number) | undefined;
  close(): Promise<void>;
}

/** The files of one directory. Changes to file names are durable only after `sync`. */
export interface LogFiles {
  /** Seals the records of these logs. Their frames stay plain, so torn writes look the same with it. */
  readonly cipher?: Sealing | undefined;
  /** Returns the whole content, or undefined if the file does not exist. */
  read(name: string): Promise<Uint8Array | undefined>;
  /** Creates an empty file, replacing any file of that name. */
  create(name: string): Promise<LogFile>;
  /** Replaces `to`, which must not be open: Windows would refuse. */
  rename(from: string, to: string): Promise<void>;
  /** Removes the file, if it exists. */
  remove(name: string): Promise<void>;
  sync(): Promise<void>;
}

const readChunkBytes = 64 << 20;

/**
 * On Linux, O_DSYNC writes and syncs in one call, so a commit needs one trip to the thread pool instead of two.
 * Other systems use `fdatasync`, which on macOS flushes the disk cache, unlike O_DSYNC.
 */
const writesAreSynced = systemOf().syncsWrites;

const openFd = promisify(fsOpen);
const closeFd = promisify(fsClose);

/** Opens a directory of log files, and creates it (0700) if it is missing. */
export async function openLogFiles(directory: string, cipher?: Sealing): Promise<LogFiles> {
  const path = resolve(directory);
  await makeDirectory(path);
  return {
    cipher,
    read: (name) => readWhole(join(path, name)),
    create: (name) => createFile(join(path, name)),
    rename: (from, to) => renameOver(join(path, from), join(path, to)),
    remove: (name) => rm(join(path, name), { force: true }),
    sync: () => syncDirectory(path),
  };
}

/** Creates a directory (0700) and its parents, durably. */
export async function makeDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let made = path; made.length >= first.length; made = dirname(made)) await syncDirectory(dirname(made));
}

/** Reads a whole file. `readFile` is not used because it rejects files of 2 GiB or more. */
async function readWhole(file: string): Promise<Uint8Array | undefined> {
  const handle = await ifThere(open(file, 'r'));
  if (handle === undefined) return undefined;
  try {
    const { size } = await handle.stat();
    const content = Buffer.allocUnsafeSlow(size);
    let at = 0;
    while (at < size) {
      const { bytesRead } = await handle.read(content, at, Math.min(readChunkBytes, size - at), at);
      if (bytesRead === 0) break;
      at += bytesRead;
    }
    return content.subarray(0, at);
  } finally {
    await handle.close();
  }
}

async function createFile(file: string): Promise<LogFile> {
  await rm(file, { force: true });
  const flags = constants.O_CREAT | constants.O_EXCL | constants.O_RDWR;
  const fd = await openFd(file, writesAreSynced ? flags | constants.O_DSYNC : flags, 0o600);
  return {
    // The callback API has half the overhead per call of a FileHandle.
    write: (bytes, offset) =>
      new Promise((done, failed) => {
        fsWrite(fd, bytes, 0, bytes.length, offset, (error, written) => {
          if (error !== null) failed(error);
          else if (writesAreSynced) done(written);
          else fdatasync(fd, (syncError) => (syncError === null ? done(written) : failed(syncError)));
        });
      }),
    writeNow: writesAreSynced ? (bytes, offset) => writeSync(fd, bytes, 0, bytes.length, offset) : undefined,
    close: () => closeFd(fd),
  };
}
