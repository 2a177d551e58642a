/**
 * The disk of a simulated host. As on ext4, names change in order, and any sync makes all earlier changes of names
 * durable. The content of a file is durable only after its own sync.
 */
import { basename, dirname } from 'node:path';
import type { Rng } from './product.ts';

export class File {
  readonly mode: number;
  changedAt: number;
  /** The file ends in zeros from `bytes.length` to `size`: logs reserve megabytes of them. */
  bytes: Buffer = Buffer.alloc(0);
  size = 0;
  isLocked = false;
  /** The content of a chunk file, in place of `bytes`. Without it, such a file is damaged. */
  chunks: Map<string, Uint8Array> | undefined;
  /** The size of the values whose list of chunks was damaged. Nothing names their chunks any more, so they may stay. */
  orphanedBytes = 0;

  constructor(mode: number, now: number) {
    this.mode = mode;
    this.changedAt = now;
  }

  read(into: Uint8Array, position: number): number {
    const length = Math.max(0, Math.min(into.length, this.size - position));
    const stored = this.bytes.subarray(position, position + length);
    into.set(stored);
    into.fill(0, stored.length, length);
    return length;
  }

  get content(): Buffer {
    return Buffer.concat([this.bytes], this.size);
  }
}

export class Directory extends Map<string, Entry> {}
export type Entry = File | Directory;

/** Returns an independent copy, without locks. */
export function copyOf(entry: Entry): Entry {
  if (entry instanceof Directory) return new Directory([...entry].map(([name, one]) => [name, copyOf(one)]));
  const { mode, changedAt, bytes, size, chunks } = entry;
  return Object.assign(new File(mode, changedAt), {
    bytes: Buffer.from(bytes),
    size,
    chunks: chunks && new Map(chunks),
  });
}

export const failure = (code: string, path: string): Error =>
  Object.assign(new Error(`${code}: '${path}'`), { code, path, syscall: 'simulated' });

/** The kernel writes changes back by itself after this long. */
const writeBackMs = 30_000;
const zeros = Buffer.alloc(1 << 20);

/** A write that a process is about to make. */
export interface Write {
  readonly kind: 'log' | 'chunks';
  /** Makes it. A write to a log may be torn: only this share of it is made. */
  make(share: number): void;
}

export class Disk {
  /** Sees each write of a log or a chunk file first. If it returns true, the write neither happens nor returns. */
  intercept: ((write: Write) => boolean) | undefined;
  /** While true, nothing that needs a new block succeeds. */
  isFull = false;
  /** How much longer than usual each write takes that waits for the disk. */
  slowerMs = 0;
  readonly #root = new Directory();
  readonly #now: () => number;
  #unsyncedNames: { readonly at: number; undo(): void }[] = [];
  readonly #lastSynced = new Map<File, { readonly at: number; readonly bytes: Buffer; readonly size: number }>();

  constructor(now: () => number) {
    this.#now = now;
  }

  find(path: string): Entry | undefined {
    let entry: Entry | undefined = this.#root;
    for (const name of path.split('/')) {
      if (name === '' || entry === undefined) continue;
      if (entry instanceof File) throw failure('ENOTDIR', path);
      entry = entry.get(name);
    }
    return entry;
  }

  get(path: string): Entry {
    const entry = this.find(path);
    if (entry === undefined) throw failure('ENOENT', path);
    return entry;
  }

  /** Returns all chunk files by path. */
  chunkFiles(path = ''): [string, File][] {
    return [...this.directory(path)].flatMap(([name, entry]): [string, File][] => {
      if (entry instanceof Directory) return this.chunkFiles(`${path}/${name}`);
      return entry.chunks === undefined ? [] : [[`${path}/${name}`, entry]];
    });
  }

  /** Returns the paths of all files below a directory. */
  pathsIn(path: string): string[] {
    return [...this.directory(path)].flatMap(([name, entry]) =>
      entry instanceof Directory ? this.pathsIn(`${path}/${name}`) : `${path}/${name}`,
    );
  }

  /** Returns a snapshot, which also has what is not synced yet. */
  copy(): Disk {
    const copy = new Disk(this.#now);
    for (const [name, entry] of this.#root) copy.#root.set(name, copyOf(entry));
    return copy;
  }

  directory(path: string): Directory {
    const entry = this.get(path);
    if (entry instanceof File) throw failure('ENOTDIR', path);
    return entry;
  }

  makeDirectory(path: string): void {
    if (this.find(path) !== undefined) throw failure('EEXIST', path);
    this.directory(dirname(path));
    if (this.isFull) throw failure('ENOSPC', path);
    this.name(path, new Directory());
  }

  create(path: string, mode: number): File {
    const file = new File(mode, this.#now());
    this.name(path, file);
    return file;
  }

  /** Gives `entry` a name, or removes the name. With `formerPath`, that name goes in the same atomic step. */
  name(path: string, entry: Entry | undefined, formerPath?: string): void {
    const undoNew = this.#set(path, entry);
    const undoFormer = formerPath === undefined ? undefined : this.#set(formerPath, undefined);
    const undo = (): void => {
      undoFormer?.();
      undoNew();
    };
    this.#unsyncedNames.push({ at: this.#now(), undo });
  }

  /** Returns the function that undoes the change. */
  #set(path: string, entry: Entry | undefined): () => void {
    const parent = this.directory(dirname(path));
    const name = basename(path);
    const put = (one: Entry | undefined): void =>
      void (one === undefined ? parent.delete(name) : parent.set(name, one));
    const before = parent.get(name);
    put(entry);
    return () => put(before);
  }

  write(file: File, bytes: Uint8Array, position: number, isSynced: boolean): void {
    const end = position + bytes.length;
    if (this.isFull && end > file.size) throw failure('ENOSPC', 'write');
    if (!isSynced) this.#change(file);
    file.size = Math.max(file.size, end);
    file.changedAt = this.#now();
    if (end > file.bytes.length) {
      if (position >= file.bytes.length && zeros.subarray(0, bytes.length).equals(bytes)) return;
      file.bytes = Buffer.concat([file.bytes], 2 * end);
    }
    file.bytes.set(bytes, position);
  }

  truncate(file: File, size: number): void {
    this.#change(file);
    file.bytes = file.bytes.subarray(0, size);
    file.size = size;
  }

  #change(file: File): void {
    if (this.#lastSynced.has(file)) return;
    this.#lastSynced.set(file, { at: this.#now(), bytes: Buffer.from(file.bytes), size: file.size });
  }

  sync(entry: Entry): void {
    this.#unsyncedNames = [];
    if (entry instanceof File) this.#lastSynced.delete(entry);
  }

  /** Loses the content that was not synced, and the latest changes of names. */
  losePower(rng: Rng): void {
    const isRecent = ({ at }: { readonly at: number }): boolean => this.#now() - at < writeBackMs;
    const names = this.#unsyncedNames.filter(isRecent);
    for (const { undo } of names.slice(rng.below(names.length + 1)).reverse()) undo();
    for (const [file, synced] of this.#lastSynced) {
      if (isRecent(synced)) Object.assign(file, { bytes: synced.bytes, size: synced.size });
    }
    this.settle();
  }

  /** Makes the disk keep what it has now. */
  settle(): void {
    this.#unsyncedNames = [];
    this.#lastSynced.clear();
  }
}
