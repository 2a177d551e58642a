/**
 * What a node knows of its copies without loading them. Beside the records of `document-records.ts`, there are:
 *
 *     p/ID    the `position` of a copy, in decimal. ID is the start of the hash of its key
 *     v/ID    its `validThrough`
 *     g/ID    the generation of a kept name that was deleted. ID is the start of the hash of that name
 *     kept    `Kept`, as JSON
 *     crew    `CrewNotes`, as JSON
 */
import type { Names } from '../../../crdt/documents/names.ts';
import { type ChunkStore, type ChunkView, hashOf } from '../../../storage/chunk-store.ts';
import { keysIn, listDocuments, readDigest, writeDigest } from '../../../storage/document-records.ts';

export interface Notes {
  /** As `digestOf`. Undefined if the copy must be loaded to tell. */
  readonly digest: number | undefined;
  /** The validators have all of the copy, and it has their updates up to this position. */
  readonly position: number | undefined;
  /**
   * Set while the validators have not been asked about a kept copy, or have named a later generation than its key. The
   * deletions up to this generation came before all of its content, and so do not void it.
   */
  readonly validThrough: number | undefined;
}

export interface Kept {
  /** Those of `documents.keep`. */
  readonly prefixes: readonly string[];
  /** The copies with these prefixes were checked against the validators' deletions up to this number. */
  readonly checkedThrough: number;
}

export const nothingKept: Kept = { prefixes: [], checkedThrough: 0 };

/** At a site whose crew shares documents. */
export interface CrewNotes {
  /** What the crew's grant and the hub's let the site read. They are here for a process that has only the directory. */
  readonly ofCrew: readonly Names[];
  readonly ofHub: readonly Names[];
  /** The documents that were edited here although the crew's grant lacks `write`. */
  readonly withheld: readonly string[];
}

export const idOf = (key: string): string => hashOf(new TextEncoder().encode(key)).slice(0, 32);

function readJson<T>(store: ChunkView, record: string): T | undefined {
  const bytes = store.get(record);
  return bytes && (JSON.parse(new TextDecoder().decode(bytes)) as T);
}

function writeJson(store: ChunkStore, record: string, value: unknown): void {
  if (value !== undefined) store.put(record, new TextEncoder().encode(JSON.stringify(value)));
  else if (store.has(record)) store.delete(record);
}

export function readNotes(store: ChunkView, key: string): Notes {
  const id = idOf(key);
  return {
    digest: readDigest(store, key),
    position: readJson(store, `p/${id}`),
    validThrough: readJson(store, `v/${id}`),
  };
}

/** Call it after the content of the copy was written or removed. */
export function writeNotes(store: ChunkStore, key: string, { position, validThrough }: Partial<Notes>): void {
  const id = idOf(key);
  writeJson(store, `p/${id}`, position);
  writeJson(store, `v/${id}`, validThrough);
}

/** A repair may drop the last updates of a copy unnoticed. */
export function forgetVersions(store: ChunkStore): void {
  for (const key of listDocuments(store)) {
    writeJson(store, `p/${idOf(key)}`, undefined);
    writeDigest(store, key, undefined);
  }
}

/** Returns the generations by ID, the oldest first. */
export const readGenerations = (store: ChunkView): (readonly [id: string, generation: number])[] =>
  keysIn(store, 'g/')
    .map((record) => [record.slice('g/'.length), readJson(store, record) as number] as const)
    .sort(([, one], [, other]) => one - other);

export const writeGeneration = (store: ChunkStore, id: string, generation: number | undefined): void =>
  writeJson(store, `g/${id}`, generation);

export const readCrewNotes = (store: ChunkView): CrewNotes | undefined => readJson(store, 'crew');

export const writeCrewNotes = (store: ChunkStore, notes: CrewNotes | undefined): void =>
  writeJson(store, 'crew', notes);

export const readKept = (store: ChunkView): Kept => readJson(store, 'kept') ?? nothingKept;

export const writeKept = (store: ChunkStore, kept: Kept): void =>
  writeJson(store, 'kept', kept.prefixes.length > 0 ? kept : undefined);
