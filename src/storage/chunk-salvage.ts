/** Rescues the records of a damaged chunk file, for content that may exist nowhere else. */
import { link, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { openChunkFile, removeChunkFile } from './chunk-file.ts';
import { hashOf } from './chunk-store.ts';
import { isDamageInSqlite, sqlite } from './sqlite.ts';
import { ifThere, renameOver, syncDirectory, unusable } from './whole-file.ts';

type Row = Readonly<Record<string, unknown>>;

/** Returns the name under which a record is rescued, or undefined to leave it. */
type Naming = (name: string, bytes: Uint8Array, sum: unknown) => string | undefined;

const maxQueuedBytes = 4 << 20;
const rowsPerTurn = 256;

/**
 * Replaces the file of a closed store with a new one that has each record that can be read and matches its checksum.
 * The damaged file is kept as `aside`. Throws `DATA_DIR_UNUSABLE`.
 */
export function salvageChunkFile(file: string, aside: string): Promise<void> {
  return salvage(file, aside, (name, bytes, sum) => (crc32(bytes) === sum ? name : undefined));
}

/** Like `salvageChunkFile`, but rescues only what is named by its hash, and names it anew by its content. */
export function salvageHashedChunks(file: string, aside: string | undefined): Promise<void> {
  return salvage(file, aside, (name, bytes) => (name.length === 64 ? hashOf(bytes) : undefined));
}

async function salvage(file: string, aside: string | undefined, naming: Naming): Promise<void> {
  const rescued = `${file}.rescued`;
  try {
    await removeChunkFile(rescued);
    await copyReadable(file, rescued, naming);
    if (aside !== undefined) {
      await removeChunkFile(aside);
      for (const end of ['', '-wal']) await ifThere(link(file + end, aside + end));
    }
    if ((await ifThere(stat(rescued))) === undefined) return await removeChunkFile(file);
    // SQLite would apply the old log to the new file.
    for (const end of ['-wal', '-shm']) await rm(file + end, { force: true });
    await syncDirectory(dirname(file));
    await renameOver(rescued, file);
    await syncDirectory(dirname(file));
  } catch (error) {
    throw unusable(file, error);
  } finally {
    await removeChunkFile(rescued);
  }
}

async function copyReadable(file: string, to: string, naming: Naming): Promise<void> {
  const database = new (sqlite().DatabaseSync)(file, { readOnly: true, defensive: false });
  const store = await openChunkFile(to);
  try {
    let count = 0;
    for (const { name, sum, bytes } of readableRows(database)) {
      if (++count % rowsPerTurn === 0) await new Promise((resolve) => setImmediate(resolve));
      if (typeof name !== 'string' || !(bytes instanceof Uint8Array)) continue;
      const kept = naming(name, bytes, sum);
      if (kept !== undefined && !store.has(kept)) store.put(kept, bytes);
      if (store.queuedBytes > maxQueuedBytes) await store.flush();
    }
    await store.flush();
  } finally {
    database.close();
    await store.close();
  }
}

/** A scan ends at the first damaged page. So this goes by the index, and scans the table only after it met damage. */
function* readableRows(database: DatabaseSync): Generator<Row> {
  const statements = new Map<string, StatementSync>();
  let isDamaged = false;
  function* rows(query: string, ...values: string[]): Generator<Row> {
    try {
      const statement = statements.get(query) ?? database.prepare(query);
      statements.set(query, statement);
      yield* statement.iterate(...values);
    } catch (error) {
      if (!isDamageInSqlite(error)) throw error;
      // Its next use would throw the same error again.
      statements.delete(query);
      isDamaged = true;
    }
  }
  // Without this, SQLite reads nothing of a file that is shorter than its header says. `defensive` would forbid it.
  yield* rows('PRAGMA writable_schema = ON');
  for (const { id } of rows('SELECT CAST(rowid AS TEXT) AS id FROM chunks ORDER BY name')) {
    const [row] = [...rows('SELECT name, sum, bytes FROM chunks WHERE rowid = ?', String(id))];
    if (row === undefined) isDamaged = true;
    else yield row;
  }
  if (!isDamaged) return;
  for (const order of ['ASC', 'DESC']) yield* rows(`SELECT name, sum, bytes FROM chunks ORDER BY rowid ${order}`);
}
