/**
 * A `ChunkStore` in an SQLite file. The main thread only reads, and in SQLite's write-ahead mode a reader waits for no
 * writer. The application drops SQLite's locks if it reads the files (POSIX), so a `Snapshot` does not rely on them.
 */
import { type BigIntStats, statSync } from 'node:fs';
import { rm, stat, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { attempt, ignoring } from '../base/catching.ts';
import { sqliteResultOf, sqliteResults } from '../base/runtimes.ts';
import { systemOf } from '../base/system.ts';
import { explain, placeOf, Reader, Snapshot } from './chunk-reader.ts';
import type { ChunkStore, ChunkView } from './chunk-store.ts';
import { ChunkWriter } from './chunk-writer.ts';
import type { Cipher } from './encryption/cipher.ts';
import { openFile, syncDirectory } from './file-system.ts';
import { type Fence, fenceOf, isAt } from './ownership.ts';
import { ifThere, makeDirectory, renameOver, replacedFile, unusable } from './whole-file.ts';
import { type Changes, type ChunkMedium, WriteBehindStore } from './write-behind.ts';

/**
 * Opens the store. The file (0600) and its folder are created at the first write. Only one store may have a file open.
 * A cipher seals each record before SQLite sees it. Names stay plain, so they may hold only hashes and numbers.
 * A write rewrites a page of the index for nearly every hash in it, so `gatherBytes` lets many changes share one.
 * Failures are `DATA_DIR_UNUSABLE`: with the system's error as the cause, or with `data.reason` 'damaged'.
 */
export async function openChunkFile(file: string, cipher?: Cipher, gatherBytes = 0): Promise<ChunkStore> {
  const path = resolve(file);
  try {
    fenceOf(path)();
    const found = await ifThere(stat(path));
    if (found === undefined) return new WriteBehindStore(new ChunkFile(path, cipher, undefined, 0), gatherBytes);
    // A killed process or a failed sync may have left a write that can be read, but would not survive a power cut.
    const logBytes = (await ifThere(rewrite(`${path}-wal`))) ?? 0;
    await Snapshot.untilClosed(path);
    const medium = new ChunkFile(path, cipher, new Reader(path, cipher), found.size + logBytes);
    // The log may hold deleted chunks, so it must be emptied even if nothing is written.
    if (logBytes > 0) medium.startWriter();
    return new WriteBehindStore(medium, gatherBytes);
  } catch (error) {
    throw explain(path, error);
  }
}

/**
 * Opens what has been written to the file so far, in any process. A missing file is an empty store.
 * Close the view soon: while it is open, everything that the owner writes adds to the file's log.
 */
export async function viewChunkFile(file: string, cipher?: Cipher): Promise<ChunkView> {
  const path = resolve(file);
  try {
    if ((await ifThere(stat(path))) === undefined) return nothing;
    // Without a log and its index, the file has no writer.
    const cannotOpen = (error: unknown): boolean => sqliteResultOf(error) === sqliteResults.cannotOpen;
    const snapshot = systemOf().dropsLocksOnClose
      ? attempt(() => new Snapshot(path, cipher), 'ENOENT', cannotOpen)
      : undefined;
    return snapshot ?? new Reader(path, cipher, true);
  } catch (error) {
    throw explain(path, error);
  }
}

/** Deletes the file of a closed store, if it exists. */
export async function removeChunkFile(file: string): Promise<void> {
  try {
    fenceOf(file)();
    // The file goes first, because without its log it would be an older store.
    for (const end of ['', '-wal', '-shm']) await rm(file + end, { force: true });
    await ifThere(syncDirectory(dirname(file)));
  } catch (error) {
    throw unusable(file, error);
  }
}

/** Encrypting this many chunks pauses the process for a few milliseconds. */
const sealsPerTurn = 256;

async function sealAll(file: string, changes: Changes, cipher: Cipher): Promise<Changes> {
  const sealed = new Map<string, Uint8Array | undefined>();
  for (const [name, bytes] of changes) {
    sealed.set(name, bytes && cipher.seal(bytes, placeOf(file, name)));
    if (sealed.size % sealsPerTurn === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  return sealed;
}

const nothing: ChunkView = { get: () => undefined, has: () => false, names: () => [], close: async () => undefined };

class ChunkFile implements ChunkMedium {
  bytes: number;
  readonly #path: string;
  readonly #cipher: Cipher | undefined;
  readonly #fence: Fence;
  #reader: ChunkView;
  #writer: ChunkWriter | undefined;
  /** The file and its log, which SQLite keeps open. */
  readonly #opened = new Map<string, BigIntStats>();

  constructor(path: string, cipher: Cipher | undefined, reader: Reader | undefined, bytes: number) {
    this.#path = path;
    this.#cipher = cipher;
    this.#fence = fenceOf(path);
    this.#reader = reader ?? nothing;
    this.bytes = bytes;
    if (reader !== undefined) this.#noteFiles();
  }

  get(name: string): Uint8Array | undefined {
    return this.#reader.get(name);
  }

  has(name: string): boolean {
    return this.#reader.has(name);
  }

  names(after: string, limit: number): string[] {
    return this.#reader.names(after, limit);
  }

  startWriter(): ChunkWriter {
    this.#writer ??= new ChunkWriter(this.#path, (bytes) => {
      this.bytes = bytes;
    });
    return this.#writer;
  }

  async write(changes: Changes): Promise<void> {
    try {
      const records = this.#cipher === undefined ? changes : await sealAll(this.#path, changes, this.#cipher);
      this.#checkFiles();
      if (this.#reader === nothing) {
        if (changes.values().every((bytes) => bytes === undefined)) return;
        await createChunkFile(this.#path);
        this.#reader = new Reader(this.#path, this.#cipher);
        this.#noteFiles();
      }
      await this.startWriter().write(records);
      this.#checkFiles();
    } catch (error) {
      throw explain(this.#path, error);
    }
  }

  async close(): Promise<void> {
    // The last connection copies the log into the file. That is work for the writer's thread.
    await this.#reader.close();
    await this.#writer?.close();
  }

  #noteFiles(): void {
    for (const file of [this.#path, `${this.#path}-wal`]) this.#opened.set(file, statSync(file, { bigint: true }));
  }

  #checkFiles(): void {
    this.#fence();
    for (const [file, opened] of this.#opened) if (!isAt(file, opened)) throw replacedFile(file);
  }
}

/** Creates the file under another name, so that a file without its table is damaged, and never merely new. */
export async function createChunkFile(path: string): Promise<void> {
  const next = `${path}.next`;
  fenceOf(path)();
  await makeDirectory(dirname(path));
  for (const file of [path, next]) await removeChunkFile(file);
  await writeFile(next, '', { mode: 0o600, flag: 'wx' });
  const database = new DatabaseSync(next);
  try {
    // The table has row ids, so the chunks are in the order of writing, and only the small index is in that of names.
    // With chunks of 4 to 10 KiB, pages of 8 and 16 KiB take 9 and 24 % more space, and write up to 2.5 times as much.
    database.exec(`PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF; PRAGMA page_size = 4096;
      PRAGMA auto_vacuum = INCREMENTAL; CREATE TABLE chunks (name TEXT NOT NULL UNIQUE, sum INTEGER, bytes BLOB);
      PRAGMA journal_mode = WAL`);
  } finally {
    database.close();
  }
  await rewrite(next);
  await renameOver(next, path);
  await syncDirectory(dirname(path));
}

/**
 * Writes a file over itself, syncs it, and returns its size. A sync alone is not enough: after one has failed, the kernel
 * keeps pages as clean that are not on disk (Rebello et al., USENIX ATC '20).
 */
async function rewrite(file: string): Promise<number> {
  await using handle = await openFile(file, 'r+');
  const { size } = await handle.stat();
  const piece = Buffer.allocUnsafe(Math.min(size, 1 << 20));
  const copy = async (): Promise<void> => {
    for (let at = 0; at < size;) {
      const { bytesRead } = await handle.read(piece, 0, piece.length, at);
      if (bytesRead === 0) return;
      at += (await handle.write(piece, 0, bytesRead, at)).bytesWritten;
    }
  };
  // A file system that copies on write needs room for this, and a node must also start on a full disk.
  await copy().catch(ignoring('ENOSPC', 'EDQUOT'));
  await handle.sync();
  return size;
}
