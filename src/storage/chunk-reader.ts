/** Reads a chunk file, for its store or as a snapshot, and explains SQLite's errors. */
import { type BigIntStats, closeSync, openSync, readSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { attempt } from '../base/catching.ts';
import { messageOf, QuorateError } from '../base/errors.ts';
import { isDamageInSqlite, sqliteResultOf, sqliteResults } from '../base/runtimes.ts';
import { type ChunkView, isHash } from './chunk-store.ts';
import type { Cipher } from './encryption/cipher.ts';
import { isAt } from './ownership.ts';
import { unusable } from './whole-file.ts';

/** What a sealed record is bound to. A copy such as `values.db.rescued` has the places of `values.db`. */
export const placeOf = (file: string, name: string): string => `${basename(file).split('.', 1)[0]}.db ${name}`;

export class Reader implements ChunkView {
  readonly #path: string;
  readonly #cipher: Cipher | undefined;
  readonly #database: DatabaseSync;
  readonly #get: StatementSync;
  readonly #has: StatementSync;
  readonly #names: StatementSync;
  #isOpen = true;

  constructor(path: string, cipher: Cipher | undefined, isSnapshot = false, flag?: 'readonly_shm' | 'immutable') {
    const location = flag === undefined ? path : `${pathToFileURL(path)}?${flag}=1`;
    const database = new DatabaseSync(location, { readOnly: true });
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

/** The head of SQLite's log. It changes whenever the log starts again. */
const logHeadBytes = 32;

/**
 * A view of a file whose writer may have lost its locks. An ordinary connection would then believe itself alone, and
 * cut off the log's index, which ends the writer's process with SIGBUS. With `readonly_shm` it builds an index of its
 * own, and keeps the writer from changing the file. The writer may still overwrite the log, but only if all of that is
 * in the file. From then on the file alone is the snapshot.
 */
export class Snapshot implements ChunkView {
  static readonly #open = new Set<Snapshot>();
  readonly #closed = Promise.withResolvers<void>();
  readonly #path: string;
  readonly #cipher: Cipher | undefined;
  readonly #file: BigIntStats;
  readonly #log: number;
  readonly #logHead: Buffer;
  readonly #withLog: Reader;
  #withoutLog: Reader | undefined;

  /** The connections of a process share one index, so a store that opened beside a snapshot could not write. */
  static async untilClosed(path: string): Promise<void> {
    for (const snapshot of Snapshot.#open) if (isAt(path, snapshot.#file)) await snapshot.#closed.promise;
  }

  constructor(path: string, cipher: Cipher | undefined) {
    this.#path = path;
    this.#cipher = cipher;
    this.#file = statSync(path, { bigint: true });
    this.#log = openSync(`${path}-wal`, 'r');
    try {
      for (;;) {
        this.#logHead = this.#readLogHead();
        const reader = attempt(() => new Reader(path, cipher, true, 'readonly_shm'), this.#hasNewLog);
        if (reader !== undefined && !this.#hasNewLog()) {
          this.#withLog = reader;
          break;
        }
        void reader?.close();
      }
    } catch (error) {
      closeSync(this.#log);
      throw error;
    }
    Snapshot.#open.add(this);
  }

  get(name: string): Uint8Array | undefined {
    return this.#read((reader) => reader.get(name));
  }

  has(name: string): boolean {
    return this.#read((reader) => reader.has(name));
  }

  names(after: string, limit: number): string[] {
    return this.#read((reader) => reader.names(after, limit));
  }

  async close(): Promise<void> {
    if (!Snapshot.#open.delete(this)) return;
    closeSync(this.#log);
    await Promise.all([this.#withoutLog?.close(), this.#withLog.close()]).finally(this.#closed.resolve);
  }

  #read<T>(read: (reader: Reader) => T): T {
    try {
      if (this.#withoutLog === undefined) {
        const found = attempt(() => read(this.#withLog), this.#hasNewLog);
        if (!this.#hasNewLog()) return found as T;
        this.#withoutLog = new Reader(this.#path, this.#cipher, true, 'immutable');
      }
      return read(this.#withoutLog);
    } catch (error) {
      throw explain(this.#path, error);
    }
  }

  readonly #hasNewLog = (): boolean => !this.#readLogHead().equals(this.#logHead);

  #readLogHead(): Buffer {
    const head = Buffer.alloc(logHeadBytes);
    readSync(this.#log, head, 0, head.length, 0);
    return head;
  }
}

export function explain(path: string, error: unknown): QuorateError {
  if (isDamageInSqlite(error)) return damaged(path, error);
  switch (sqliteResultOf(error)) {
    case sqliteResults.full:
      return unusable(path, withCode('ENOSPC', error));
    case sqliteResults.io:
      return unusable(path, probe(path) ?? withCode('EIO', error));
    case sqliteResults.readOnly:
    case sqliteResults.cannotOpen:
      return unusable(path, probe(path) ?? error);
    default:
      return unusable(path, error);
  }
}

const withCode = (code: string, cause: unknown): Error =>
  Object.assign(new Error(messageOf(cause), { cause }), { code });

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
