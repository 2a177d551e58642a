/**
 * A `ChunkStore` in an SQLite file. The main thread only reads, and in SQLite's write-ahead mode a reader waits for no
 * writer. Nothing else in this process may open the file, because closing it would release SQLite's locks (POSIX).
 */
import { rmSync, writeFileSync } from 'node:fs';
import { open, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { messageOf, QuorateError } from '../base/errors.ts';
import { sqliteResultOf, sqliteResults } from '../base/runtimes.ts';
import { type ChunkStore, type ChunkView, isHash } from './chunk-store.ts';
import { ChunkWriter } from './chunk-writer.ts';
import type { Cipher } from './encryption/cipher.ts';
import { makeDirectory } from './log-files.ts';
import { isDamageInSqlite, sqlite } from './sqlite.ts';
import { ifThere, renameOver, syncDirectory, unusable } from './whole-file.ts';
import { type Changes, type ChunkMedium, WriteBehindStore } from './write-behind.ts';

/**
 * Opens the store. The file (0600) and its folder are created at the first write. Only one store may have a file open.
 * A cipher seals each record before SQLite sees it. Names stay plain, so they may hold only hashes and numbers.
 * Failures are `DATA_DIR_UNUSABLE`: with the system's error as the cause, or with `data.reason` 'damaged'.
 */
export async function openChunkFile(file: string, cipher?: Cipher): Promise<ChunkStore> {
  const path = resolve(file);
  try {
    const found = await ifThere(stat(path));
    if (found === undefined) return new WriteBehindStore(new ChunkFile(path, cipher, undefined, 0));
    // A killed process may have left a write that can be read, but would not survive a power cut.
    const logBytes = (await ifThere(sync(`${path}-wal`))) ?? 0;
    const medium = new ChunkFile(path, cipher, new Reader(path, cipher), found.size + logBytes);
    // The log may hold deleted chunks, so it must be emptied even if nothing is written.
    if (logBytes > 0) medium.startWriter();
    return new WriteBehindStore(medium);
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
    return (await ifThere(stat(path))) === undefined ? nothing : new Reader(path, cipher, true);
  } catch (error) {
    throw explain(path, error);
  }
}

/** Deletes the file of a closed store, if it exists. */
export async function removeChunkFile(file: string): Promise<void> {
  try {
    // The file goes first, because without its log it would be an older store.
    for (const end of ['', '-wal', '-shm']) await rm(file + end, { force: true });
    await ifThere(syncDirectory(dirname(file)));
  } catch (error) {
    throw unusable(file, error);
  }
}

/** What a sealed record is bound to. A copy such as `values.db.rescued` has the places of `values.db`. */
export const placeOf = (file: string, name: string): string => `${basename(file).split('.', 1)[0]}.db ${name}`;

const sealAll = (file: string, changes: Changes, cipher: Cipher): Changes =>
  new Map(changes.entries().map(([name, bytes]) => [name, bytes && cipher.seal(bytes, placeOf(file, name))]));

const nothing: ChunkView = { get: () => undefined, has: () => false, names: () => [], close: async () => undefined };

class ChunkFile implements ChunkMedium {
  bytes: number;
  readonly #path: string;
  readonly #cipher: Cipher | undefined;
  #reader: ChunkView;
  #writer: ChunkWriter | undefined;

  constructor(path: string, cipher: Cipher | undefined, reader: Reader | undefined, bytes: number) {
    this.#path = path;
    this.#cipher = cipher;
    this.#reader = reader ?? nothing;
    this.bytes = bytes;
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
      if (this.#reader === nothing) {
        if (changes.values().every((bytes) => bytes === undefined)) return;
        await createChunkFile(this.#path);
        this.#reader = new Reader(this.#path, this.#cipher);
      }
      await this.startWriter().write(this.#cipher === undefined ? changes : sealAll(this.#path, changes, this.#cipher));
    } catch (error) {
      throw explain(this.#path, error);
    }
  }

  async close(): Promise<void> {
    // The last connection copies the log into the file. That is work for the writer's thread.
    await this.#reader.close();
    await this.#writer?.close();
  }
}

/** Creates the file under another name, so that a file without its table is damaged, and never merely new. */
export async function createChunkFile(path: string): Promise<void> {
  const next = `${path}.next`;
  await makeDirectory(dirname(path));
  for (const file of [path, next]) await removeChunkFile(file);
  await writeFile(next, '', { mode: 0o600, flag: 'wx' });
  const database = new (sqlite().DatabaseSync)(next);
  try {
    // The table has row ids, so the chunks are in the order of writing, and only the small index is in that of names.
    // With chunks of 4 to 10 KiB, pages of 8 and 16 KiB take 9 and 24 % more space, and write up to 2.5 times as much.
    database.exec(`PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF; PRAGMA page_size = 4096;
      PRAGMA auto_vacuum = INCREMENTAL; CREATE TABLE chunks (name TEXT NOT NULL UNIQUE, sum INTEGER, bytes BLOB);
      PRAGMA journal_mode = WAL`);
  } finally {
    database.close();
  }
  await sync(next);
  await renameOver(next, path);
  await syncDirectory(dirname(path));
}

/** Returns the file's size. */
async function sync(file: string): Promise<number> {
  const handle = await open(file, 'r+');
  try {
    await handle.sync();
    return (await handle.stat()).size;
  } finally {
    await handle.close();
  }
}

class Reader implements ChunkView {
  readonly #path: string;
  readonly #cipher: Cipher | undefined;
  readonly #database: DatabaseSync;
  readonly #get: StatementSync;
  readonly #has: StatementSync;
  readonly #names: StatementSync;
  #isOpen = true;

  constructor(path: string, cipher: Cipher | undefined, isSnapshot = false) {
    const database = new (sqlite().DatabaseSync)(path, { readOnly: true });
    this.#path = path;
    this.#cipher = cipher;
    this.#database = database;
    try {
      // Only opening can meet a lock: that of another process which replays the log or closes the file just then.
      database.exec('PRAGMA busy_timeout = 5000; PRAGMA cache_size = -2048');
      this.#get = database.prepare('SELECT sum, bytes FROM chunks WHERE name = ?');
      this.#has = database.prepare('SELECT 1 FROM chunks WHERE name = ?');
      this.#names = database.prepare('SELECT name FROM chunks WHERE name > ? ORDER BY name LIMIT ?');
      if (isSnapshot) database.exec('BEGIN');
      this.#has.get(''); // A snapshot begins with the first read.
    } catch (error) {
      database.close();
      throw error;
    }
  }

  get(name: string): Uint8Array | undefined {
    const row = this.#read(() => this.#get.get(name));
    if (row === undefined) return undefined;
    const bytes = row['bytes'] instanceof Uint8Array ? row['bytes'] : new Uint8Array();
    // SQLite does not notice changed bytes. What is named by its hash is checked by the user, who can replace it alone.
    const opened = this.#cipher === undefined ? bytes : this.#cipher.open(bytes, placeOf(this.#path, name));
    if (isHash(name)) return opened ?? bytes;
    if (opened !== undefined && crc32(bytes) === row['sum']) return opened;
    throw damaged(this.#path, new Error(`the record ${name} has changed`));
  }

  has(name: string): boolean {
    return this.#read(() => this.#has.get(name)) !== undefined;
  }

  names(after: string, limit: number): string[] {
    const rows = this.#read(() => {
      // A scrub begins here, and must see the file, not what SQLite remembers of it.
      if (after === '') this.#database.exec('PRAGMA shrink_memory');
      return this.#names.all(after, Math.min(limit, Number.MAX_SAFE_INTEGER));
    });
    const names = rows.map((row) => row['name'] as string);
    // SQLite does not notice a changed key in its index. Lookups then miss other records too.
    if (names.every((name, index) => typeof name === 'string' && name > (names[index - 1] ?? after))) return names;
    throw damaged(this.#path, new Error('its index is out of order'));
  }

  async close(): Promise<void> {
    if (this.#isOpen) this.#database.close();
    this.#isOpen = false;
  }

  #read<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      throw explain(this.#path, error);
    }
  }
}

function explain(path: string, error: unknown): QuorateError {
  if (isDamageInSqlite(error)) return damaged(path, error);
  switch (sqliteResultOf(error)) {
    case sqliteResults.full:
      return unusable(path, Object.assign(new Error(messageOf(error), { cause: error }), { code: 'ENOSPC' }));
    case sqliteResults.readOnly:
    case sqliteResults.io:
    case sqliteResults.cannotOpen:
      return unusable(path, probe(path) ?? error);
    default:
      return unusable(path, error);
  }
}

function damaged(path: string, cause: unknown): QuorateError {
  const message = `The file ${path} is damaged: ${messageOf(cause)}. Check the disk. If no other node has its content, restore a backup.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { path, reason: 'damaged' }, { cause });
}

/** Returns the error of a small write beside the file. SQLite does not tell the system's error, such as EDQUOT. */
function probe(path: string): unknown {
  const file = `${path}.${process.pid}.00000000.tmp`;
  try {
    try {
      writeFileSync(file, new Uint8Array(64 << 10), { mode: 0o600, flag: 'wx' });
    } finally {
      rmSync(file, { force: true });
    }
    return undefined;
  } catch (error) {
    return error;
  }
}
