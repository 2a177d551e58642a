/** `node:fs`, `node:fs/promises` and the locks of `src/storage` on the disk of the running process. */
import * as realFs from 'node:fs';
import * as realPromises from 'node:fs/promises';
import { dirname } from 'node:path';
import { Directory, type Disk, type Entry, File, failure, type Write } from './disk.ts';
import { current } from './running.ts';

const { O_CREAT, O_EXCL, O_TRUNC, O_DSYNC } = realFs.constants;
const flagsOf: Record<string, number> = { r: 0, 'r+': 0, w: O_CREAT | O_TRUNC, wx: O_CREAT | O_EXCL };
const sectorBytes = 512;
const callMs = 0.2;
export const syncMs = 4;
/** No call can block in virtual time, so this disk is too slow for a log to try. */
const slowMs = 1;

/** Runs a system call. It takes time, and a process that is killed meanwhile may or may not have made it. */
export function call<T>(work: (disk: Disk) => T, longestMs = callMs): Promise<T> {
  const process = current();
  const { disk, world } = process.machine;
  const attempt = async (): Promise<T> => work(disk);
  const early = world.rng.below(2) === 0 ? attempt() : undefined;
  early?.catch(() => undefined); // The caller gets the error below.
  const takesMs = world.rng.float() * longestMs + (longestMs === syncMs ? disk.slowerMs : 0);
  return new Promise((resolve) => process.after(takesMs, () => resolve(early ?? attempt())));
}

/** Runs a write that is synced, unless the operator's crash comes just then. */
export function writing(kind: Write['kind'], work: (disk: Disk, share: number) => void): Promise<void> {
  const write = (disk: Disk): Promise<void> | void => {
    const isLast = disk.intercept?.({ kind, make: (share) => work(disk, share) });
    return isLast ? new Promise(() => undefined) : work(disk, 1);
  };
  return call(write, syncMs).then((over) => over);
}

function openOn(disk: Disk, path: string, flags: string | number, mode = 0o644): Entry {
  const bits = typeof flags === 'number' ? flags : flagsOf[flags];
  if (bits === undefined) throw new Error(`The simulated disk cannot open a file with '${flags}'.`);
  if (disk.find(path) === undefined && bits & O_CREAT) return disk.create(path, mode);
  const entry = disk.get(path);
  if (bits & O_EXCL) throw failure('EEXIST', path);
  if (bits & O_TRUNC) disk.truncate(asFile(entry, path), 0);
  return entry;
}

function asFile(entry: Entry, path: string): File {
  if (entry instanceof Directory) throw failure('EISDIR', path);
  return entry;
}

function statsOf(entry: Entry) {
  const file = entry instanceof File ? entry : undefined;
  return {
    mode: file?.mode ?? 0o700,
    size: file?.size ?? 0,
    mtimeMs: file?.changedAt ?? 0,
    isFile: () => file !== undefined,
    isDirectory: () => file === undefined,
  };
}

type Encoding = BufferEncoding | undefined;
const decoded = ({ content }: File, encoding: Encoding) => (encoding ? content.toString(encoding) : content);

function handleOf(entry: Entry, path: string) {
  const file = (): File => asFile(entry, path);
  const write = (content: string | Uint8Array, position = 0) =>
    call((disk) => disk.write(file(), Buffer.from(content), position, false));
  /** Where a call without a position continues. */
  let at = 0;
  return {
    fd: entry,
    stat: () => call(() => statsOf(entry)),
    read: (buffer: Uint8Array, offset: number, length: number, position: number | null) =>
      call(() => {
        const bytesRead = file().read(buffer.subarray(offset, offset + length), position ?? at);
        if (position === null) at += bytesRead;
        return { buffer, bytesRead };
      }),
    readFile: (encoding: Encoding) => call(() => decoded(file(), encoding)),
    async write(content: string | Uint8Array, ...place: [position: number] | [number, number, position: number]) {
      const bytes = place.length === 1 ? content : (content as Uint8Array).subarray(place[0], place[0] + place[1]);
      await write(bytes, place.at(-1));
      return { bytesWritten: Buffer.byteLength(bytes) };
    },
    writeFile(content: string | Uint8Array) {
      const position = at;
      at += Buffer.byteLength(content);
      return write(content, position);
    },
    sync: () => call((disk) => disk.sync(entry), syncMs),
    close: () => call(() => undefined),
    [Symbol.asyncDispose]: () => call(() => undefined),
  };
}

/** Returns the first directory that it made. */
export function makeDirectories(disk: Disk, path: string): string | undefined {
  if (disk.find(path) instanceof Directory) return undefined;
  const first = makeDirectories(disk, dirname(path));
  disk.makeDirectory(path);
  return first ?? path;
}

/** Returns a module with the names of `real`. What is not simulated throws, so nothing reaches the real machine. */
export function inPlaceOf(real: object, simulated: object): object {
  const missing = (name: string) => () => {
    throw new Error(`The simulated machine has no ${name}(). Add it in test/simulation/operations/machine.`);
  };
  return { ...Object.fromEntries(Object.keys(real).map((name) => [name, missing(name)])), ...simulated };
}

export const fsPromises = inPlaceOf(realPromises, {
  constants: realFs.constants,
  access: (path: string) => call((disk) => void disk.get(path)),
  stat: (path: string) => call((disk) => statsOf(disk.get(path))),
  // The disk has no links, and heeds case.
  realpath: (path: string) => call((disk) => disk.get(path) && path),
  statfs: () => call((disk) => ({ frsize: 4096, bavail: disk.isFull ? 0 : 1 << 22 })),
  readdir: (path: string, options?: { withFileTypes?: boolean }) =>
    call((disk) =>
      [...disk.directory(path)].map(([name, entry]) => (options?.withFileTypes ? { name, ...statsOf(entry) } : name)),
    ),
  mkdir: (path: string, options?: { recursive?: boolean }) =>
    call((disk) => (options?.recursive ? makeDirectories(disk, path) : disk.makeDirectory(path))),
  open: (path: string, flags = 'r', mode?: number) => call((disk) => handleOf(openOn(disk, path, flags, mode), path)),
  readFile: (path: string, encoding: Encoding) => call((disk) => decoded(asFile(disk.get(path), path), encoding)),
  writeFile: (path: string, content: string | Uint8Array, options?: { flag?: string; mode?: number }) =>
    call((disk) => {
      const file = asFile(openOn(disk, path, options?.flag ?? 'w', options?.mode), path);
      disk.write(file, Buffer.from(content), 0, false);
    }),
  link: (from: string, to: string) =>
    call((disk) => {
      if (disk.find(to) !== undefined) throw failure('EEXIST', to);
      disk.name(to, disk.get(from));
    }),
  rename: (from: string, to: string) =>
    call((disk) => {
      const replaced = disk.find(to);
      if (replaced instanceof Directory && replaced.size > 0) throw failure('ENOTEMPTY', to);
      disk.name(to, disk.get(from), from);
    }),
  rm: (path: string, options?: { force?: boolean; recursive?: boolean }) =>
    call((disk) => {
      const entry = options?.force ? disk.find(path) : disk.get(path);
      if (entry instanceof Directory && !options?.recursive) throw failure('ERR_FS_EISDIR', path);
      if (entry !== undefined) disk.name(path, undefined);
    }),
});

/** Stands in for the number of a file descriptor. */
interface Descriptor {
  readonly file: File;
  readonly isSynced: boolean;
}

type Callback<T> = (error: unknown, result?: T) => void;
const answer = <T>(result: Promise<T>, done: Callback<T>): void => void result.then((value) => done(null, value), done);

export const fs = inPlaceOf(realFs, {
  constants: realFs.constants,
  open(path: string, flags: number, mode: number, done: Callback<Descriptor>) {
    const isSynced = (flags & O_DSYNC) !== 0;
    const opened = call((disk) => ({ file: asFile(openOn(disk, path, flags, mode), path), isSynced }));
    answer(opened, done);
  },
  write(to: Descriptor, bytes: Uint8Array, offset: number, length: number, position: number, done: Callback<number>) {
    const process = current();
    const written = writing('log', (disk, share) => {
      const made =
        share === 1 ? length : Math.floor((position + length * share) / sectorBytes) * sectorBytes - position;
      if (made > 0) disk.write(to.file, bytes.subarray(offset, offset + made), position, to.isSynced);
    });
    answer(
      written.then(() => process.sleep(slowMs)).then(() => length),
      done,
    );
  },
  fdatasync({ file }: Descriptor, done: Callback<void>) {
    const synced = call((disk) => disk.sync(file), syncMs);
    answer(synced, done);
  },
  writeSync(file: File, text: string, position: number) {
    current().machine.disk.write(file, Buffer.from(text), position, false);
    return text.length;
  },
  readSync: ({ file }: Descriptor, into: Uint8Array, offset: number, length: number, position: number) =>
    file.read(into.subarray(offset, offset + length), position),
  // An entry stands in for its own number.
  fstatSync: ({ file }: Descriptor) => ({ ino: file }),
  existsSync: (path: string) => current().machine.disk.find(path) !== undefined,
  realpathSync: (path: string) => current().machine.disk.get(path) && path,
  readFileSync: (path: string, encoding: Encoding) => decoded(asFile(current().machine.disk.get(path), path), encoding),
  statSync: (path: string) => ({ ino: current().machine.disk.get(path) }),
  close: (_: Descriptor, done: Callback<void>) => current().after(callMs, () => done(null)),
});

export const fileLock = {
  /** A simulated lock is never dropped, so it needs no renewal. */
  renewalMs: Number.POSITIVE_INFINITY,
  lockFile(path: string) {
    const process = current();
    const file = asFile(openOn(process.machine.disk, path, O_CREAT), path);
    if (file.isLocked) return undefined;
    file.isLocked = true;
    process.locks.add(file);
    return {
      release() {
        if (process.locks.delete(file)) file.isLocked = false;
      },
    };
  },
};

/** No simulated program drops its lock, so the lock alone decides. */
export const ownership = {
  fenceOf: () => () => undefined,
  async takeOwnership(files: { lock: string; owner: string }) {
    const { disk } = current().machine;
    const lock = fileLock.lockFile(files.lock);
    if (lock === undefined) return undefined;
    const release = (): void => {
      if (disk.find(files.owner) !== undefined) disk.name(files.owner, undefined);
      lock.release();
    };
    try {
      const file = asFile(openOn(disk, files.owner, 'w'), files.owner);
      disk.write(file, Buffer.from(`process ${process.pid}\n`), 0, false);
    } catch (error) {
      release();
      throw error;
    }
    return { lost: new Promise(() => undefined), release };
  },
};
