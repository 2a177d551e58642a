/**
 * Keeps shared documents in a `ChunkStore`, which makes each step atomic. A document is a snapshot and a log of changes.
 *
 *     n/ID          its name, as JSON. ID is the start of that text's hash. An empty second part marks a copy
 *                   that was made when agents could own documents. A third part has a digest of the copy, and
 *                   the number of the records that it covers
 *     u/ID/NUMBER   a list of updates. Number 0 is the snapshot, with the updates that it could not take in
 *
 * Each record begins with the number of its format.
 */
import { Reader, Writer } from '../base/encoding/byte-fields.ts';
import { QuorateError } from '../base/errors.ts';
import { type ChunkStore, type ChunkView, hashOf } from './chunk-store.ts';

export const documentsName = 'documents.db';

/** Opens the store. After damage, it first replaces the file with what can be read of it. */
export type OpenDocuments = (isDamaged: boolean) => Promise<ChunkStore>;

const format = 1;
/** About what the store needs for a record beside its bytes. */
const recordBytes = 128;

export interface Content {
  /** Each builds only on those before it. */
  readonly whole: readonly Uint8Array[];
  /** These came after a record that is lost. */
  readonly stranded: readonly Uint8Array[];
}

/** How much of a document is stored. */
export interface Extent {
  readonly records: number;
  readonly snapshotBytes: number;
  readonly logBytes: number;
}

export interface StoredDocument extends Content {
  /** Undefined if the next write must be a snapshot: nothing is stored, or a record is lost. */
  readonly extent: Extent | undefined;
  readonly isDamaged: boolean;
}

const textOf = (name: string): Uint8Array => new TextEncoder().encode(JSON.stringify(name));
const idOf = (name: string): string => hashOf(textOf(name)).slice(0, 32);
const keyOf = (id: string, number: number): string => `u/${id}/${number.toString(16).padStart(8, '0')}`;

/** Whether an earlier release has stored this copy, which did not say if an agent may own it. */
export const isUnmarked = (store: ChunkStore, name: string): boolean =>
  decode(store.get(`n/${idOf(name)}`))?.length === 1;

export function listDocuments(store: ChunkView): string[] {
  return keysIn(store, 'n/').flatMap((key) => {
    const [text] = decode(store.get(key)) ?? [];
    return text === undefined ? [] : [JSON.parse(new TextDecoder().decode(text)) as string];
  });
}

/** A digest ends with any later write, so a writer that does not know of digests leaves no wrong one behind. */
export function readDigest(store: ChunkView, name: string): number | undefined {
  const id = idOf(name);
  const part = decode(store.get(`n/${id}`))?.[2];
  if (part === undefined) return undefined;
  const [digest, records] = JSON.parse(new TextDecoder().decode(part)) as [number, number];
  return store.has(keyOf(id, records)) ? undefined : digest;
}

/** An unmarked copy has no place for one. */
export function writeDigest(store: ChunkStore, name: string, of: readonly [digest: number, Extent] | undefined): void {
  if (isUnmarked(store, name)) return;
  const part = of && new TextEncoder().encode(JSON.stringify([of[0], of[1].records]));
  store.put(`n/${idOf(name)}`, encode([textOf(name), new Uint8Array(), ...(part ? [part] : [])]));
}

/** Throws `DATA_DIR_UNUSABLE` for a format that this version does not know. */
export function readDocument(store: ChunkStore, name: string): StoredDocument {
  const id = idOf(name);
  const keys = keysIn(store, `u/${id}/`);
  const whole: Uint8Array[] = [];
  const stranded: Uint8Array[] = [];
  const extent = { records: 0, snapshotBytes: 0, logBytes: 0 };
  for (const key of keys) {
    const record = store.get(key);
    const updates = decode(record);
    const isNext = updates !== undefined && key === keyOf(id, extent.records);
    for (const [index, update] of (updates ?? []).entries()) {
      (isNext && (extent.records > 0 || index === 0) ? whole : stranded).push(update);
    }
    if (isNext) extent[extent.records++ === 0 ? 'snapshotBytes' : 'logBytes'] += (record?.length ?? 0) + recordBytes;
  }
  const isNamed = store.has(`n/${id}`);
  const isDamaged = extent.records < keys.length || (isNamed && keys.length === 0);
  return { whole, stranded, isDamaged, extent: isNamed && !isDamaged ? extent : undefined };
}

/** Replaces all that is stored of a document. */
export function writeSnapshot(
  store: ChunkStore,
  name: string,
  snapshot: Uint8Array,
  stranded: readonly Uint8Array[],
): Extent {
  const id = idOf(name);
  const record = encode([snapshot, ...stranded]);
  const mark = isUnmarked(store, name) ? [] : [new Uint8Array()];
  removeDocument(store, name);
  store.put(`n/${id}`, encode([textOf(name), ...mark]));
  store.put(keyOf(id, 0), record);
  return { records: 1, snapshotBytes: record.length + recordBytes, logBytes: 0 };
}

export function appendUpdates(store: ChunkStore, name: string, extent: Extent, updates: readonly Uint8Array[]): Extent {
  const record = encode(updates);
  store.put(keyOf(idOf(name), extent.records), record);
  return { ...extent, records: extent.records + 1, logBytes: extent.logBytes + record.length + recordBytes };
}

/** Returns whether anything was stored. */
export function removeDocument(store: ChunkStore, name: string): boolean {
  const id = idOf(name);
  const keys = [...keysIn(store, `u/${id}/`), ...(store.has(`n/${id}`) ? [`n/${id}`] : [])];
  for (const key of keys) store.delete(key);
  return keys.length > 0;
}

export function keysIn(store: ChunkView, prefix: string): string[] {
  let keys: string[] = [];
  for (let limit = 16; ; limit *= 4) {
    const next = store.names(keys.at(-1) ?? prefix, limit).filter((key) => key.startsWith(prefix));
    keys = keys.concat(next);
    if (next.length < limit) return keys;
  }
}

/** The result is a copy of the exact length, because a store in memory keeps it. */
const encode = (parts: readonly Uint8Array[]): Uint8Array =>
  new Writer()
    .uint(format)
    .list(parts, (writer, part) => writer.bytes(part))
    .finish()
    .slice();

function decode(record: Uint8Array | undefined): Uint8Array[] | undefined {
  if (record === undefined) return undefined;
  const reader = new Reader(record);
  const found = reader.uint();
  if (found > format) {
    const message = `A newer version of Quorate has written ${documentsName} (format ${found}; this one reads ${format}). Start that version.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { reason: 'newer' });
  }
  const parts = reader.list(record.length, () => reader.bytes(record.length));
  return reader.complete ? parts : undefined;
}
