/** Rescues the records of a damaged chunk file, for content that may exist nowhere else. */
import { rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { isDamageInSqlite } from '../base/runtimes.ts';
import { createChunkFile, openChunkFile, removeChunkFile } from './chunk-file.ts';
import { placeOf } from './chunk-reader.ts';
import { hashOf, isHash } from './chunk-store.ts';
import type { Cipher } from './encryption/cipher.ts';
import { linkFile, syncDirectory } from './file-system.ts';
import { ifThere, renameOver, unusable } from './whole-file.ts';

type Row = Readonly<Record<string, unknown>>;

/** Returns the name under which a record is rescued, or undefined to leave it. */
type Naming = (name: string, bytes: Uint8Array, matchesSum: boolean) => string | undefined;

interface Copying {
  readonly naming: Naming;
  readonly from: Cipher | undefined;
  readonly to: Cipher | undefined;
  /** The name of an empty record that the copy gets if something is left out. */
  readonly lossMark?: string | undefined;
}

const maxQueuedBytes = 4 << 20;
const rowsPerTurn = 256;

/**
 * Replaces the file of a closed store with a new one that has each record that can be read and matches its checksum.
 * The damaged file is kept as `aside`. Throws `DATA_DIR_UNUSABLE`.
 */
export function salvageChunkFile(file: string, aside: string, cipher?: Cipher): Promise<void> {
  return salvage(file, aside, cipher, (name, _, matchesSum) => (matchesSum ? name : undefined));
}

/** Like `salvageChunkFile`, but rescues only what is named by its hash, and names it anew by its content. */
export function salvageHashedChunks(file: string, aside: string | undefined, cipher?: Cipher): Promise<void> {
  return salvage(file, aside, cipher, (name, bytes) => (name.length === 64 ? hashOf(bytes) : undefined));
}

/** Copies what can be read of a plain, closed store. Returns false, and adds the record `lossMark`, if that is not all. */
export async function copyEncrypted(
  file: string,
  copy: string,
  to: Cipher,
  lossMark: string | undefined,
): Promise<boolean> {
  await createChunkFile(copy);
  const naming: Naming = (name, _, matchesSum) => (matchesSum || isHash(name) ? name : undefined);
  const isWhole = await copyReadable(file, copy, { naming, from: undefined, to, lossMark });
  // Only the file will be renamed. Closing empties the log into it, but says nothing if the disk is too full for that.
  if ((await ifThere(stat(`${copy}-wal`)))?.size) throw new Error(`${copy} could not be finished. Free some space`);
  for (const end of ['-wal', '-shm']) await rm(copy + end, { force: true });
  return isWhole;
}

async function salvage(
  file: string,
  aside: string | undefined,
  cipher: Cipher | undefined,
  naming: Naming,
): Promise<void> {
  const rescued = `${file}.rescued`;
  try {
    await removeChunkFile(rescued);
    await copyReadable(file, rescued, { naming, from: cipher, to: cipher });
    if (aside !== undefined) {
      await removeChunkFile(aside);
      for (const end of ['', '-wal']) await ifThere(linkFile(file + end, aside + end));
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

async function copyReadable(file: string, copy: string, copying: Copying): Promise<boolean> {
  const { to, lossMark } = copying;
  const database = new DatabaseSync(file, { readOnly: true, defensive: false });
  const store = await openChunkFile(copy, to);
  const met = { damage: false };
  try {
    let count = 0;
    for (const row of readableRows(database, met)) {
      if (++count % rowsPerTurn === 0) await new Promise((resolve) => setImmediate(resolve));
      const kept = recordIn(row, file, copying);
      if (kept === undefined) met.damage = true;
      else if (!store.has(kept.name)) store.put(kept.name, kept.bytes);
      if (store.queuedBytes > maxQueuedBytes) await store.flush();
    }
    if (met.damage && lossMark !== undefined) store.put(lossMark, new Uint8Array());
    await store.flush();
    return !met.damage;
  } finally {
    database.close();
    await store.close();
  }
}

function recordIn(
  { name, sum, bytes: blob }: Row,
  file: string,
  { naming, from }: Copying,
): { name: string; bytes: Uint8Array } | undefined {
  const stored = blob ?? new Uint8Array();
  if (typeof name !== 'string' || !(stored instanceof Uint8Array)) return undefined;
  const bytes = from === undefined ? stored : from.open(stored, placeOf(file, name));
  const kept = bytes && naming(name, bytes, crc32(stored) === sum);
  return bytes === undefined || kept === undefined ? undefined : { name: kept, bytes };
}

/** A scan ends at the first damaged page. So this goes by the index, and scans the table only after it met damage. */
function* readableRows(database: DatabaseSync, met: { damage: boolean }): Generator<Row> {
  const statements = new Map<string, StatementSync>();
  function* rows(query: string, ...values: string[]): Generator<Row> {
    try {
      const statement = statements.get(query) ?? database.prepare(query);
      statements.set(query, statement);
      yield* statement.iterate(...values);
    } catch (error) {
      if (!isDamageInSqlite(error)) throw error;
      // Its next use would throw the same error again.
      statements.delete(query);
      met.damage = true;
    }
  }
  // Without this, SQLite reads nothing of a file that is shorter than its header says. `defensive` would forbid it.
  yield* rows('PRAGMA writable_schema = ON');
  for (const { id } of rows('SELECT CAST(rowid AS TEXT) AS id FROM chunks ORDER BY name')) {
    const [row] = [...rows('SELECT name, sum, bytes FROM chunks WHERE rowid = ?', String(id))];
    if (row === undefined) met.damage = true;
    else yield row;
  }
  if (!met.damage) return;
  for (const order of ['ASC', 'DESC']) yield* rows(`SELECT name, sum, bytes FROM chunks ORDER BY rowid ${order}`);
}
