/**
 * The stored form of a large value: its bytes, cut into chunks, under a tree of lists. The hash of the top list names
 * the value.
 *
 * Intuition: where a chunk or a list ends depends on its content, not on its position. So an edit changes one or two
 * chunks and the lists above them, and all others are shared with the value before. The cuts come from a gear hash,
 * as in FastCDC (Xia and others, 2016).
 *
 * The numbers here are part of the format. With others, equal values would get different names and share nothing.
 */
import { hash } from 'node:crypto';
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Sliced } from '../../../base/runtime/slices.ts';
import { allocateChunk } from '../../../p2p/chunks/frames.ts';
import { type Hash, hashOf } from '../../../storage/chunk-store.ts';

/** The bytes of data in a chunk; the last may have fewer. */
export const dataBytes = { least: 3 * 1024, most: 12 * 1024 };
/** Stored values may have chunks of up to this size, although no node cuts them so large. */
const maxDataBytes = 31 * 1024;
/** A cut follows where the hash has 12 leading zeros. */
const cutShift = 32 - 12;
/** The entries of a list; the last of a level may have fewer. A list ends after a hash whose last digit is 0. */
export const listEntries = { least: 8, most: 64 } as const;
/** Enough for 4 GiB. */
const maxLevel = 6;
const entryBytes = 32 + 4;

const gear = Int32Array.from({ length: 256 }, (_, byte) =>
  Number.parseInt(hash('sha256', Uint8Array.of(byte), 'hex').slice(0, 8), 16),
);

/** A chunk as its parent describes it. */
export interface Part {
  readonly hash: Hash;
  /** The size of the data in it or below it. */
  readonly bytes: number;
}

/** A chunk is its level, as one byte, followed by data at level 0 and by entries above. */
export interface Shape {
  readonly level: number;
  readonly bytes: number;
  readonly parts: readonly Part[];
}

/** Returns undefined if these bytes are no chunk. */
export function shapeOf(chunk: Uint8Array): Shape | undefined {
  const [level = 0] = chunk;
  const length = chunk.length - 1;
  if (level === 0) return length > 0 && length <= maxDataBytes ? { level, bytes: length, parts: [] } : undefined;
  const count = length / entryBytes;
  if (level > maxLevel || !Number.isInteger(count) || count > listEntries.most) return undefined;
  const view = Buffer.from(chunk.buffer, chunk.byteOffset + 1, length);
  const parts = Array.from({ length: count }, (_, index) => {
    const at = index * entryBytes;
    return { hash: view.toString('hex', at, at + 32), bytes: view.readUInt32BE(at + 32) };
  });
  const bytes = sizeOf(parts);
  const most = maxDataBytes * listEntries.most ** (level - 1);
  return bytes < 2 ** 32 && parts.every((part) => part.bytes > 0 && part.bytes <= most)
    ? { level, bytes, parts }
    : undefined;
}

export function encodeList(level: number, parts: readonly Part[]): Uint8Array {
  const chunk = new Uint8Array(1 + parts.length * entryBytes);
  const view = Buffer.from(chunk.buffer);
  chunk[0] = level;
  for (const [index, part] of parts.entries()) {
    view.write(part.hash, 1 + index * entryBytes, 'hex');
    view.writeUInt32BE(part.bytes, 1 + index * entryBytes + 32);
  }
  return chunk;
}

const sizeOf = (parts: readonly Part[]): number => parts.reduce((sum, part) => sum + part.bytes, 0);

/** A value that was cut. It keeps the value's bytes, and copies a chunk only when that is asked for. */
export interface CutValue {
  readonly reference: ValueReference;
  /** The lists, from the bottom up, and the pieces of the value, by the hashes of their chunks. */
  readonly lists: ReadonlyMap<Hash, Uint8Array>;
  readonly data: ReadonlyMap<Hash, Uint8Array>;
  chunk(hash: Hash): Uint8Array | undefined;
}

/** The cuts of values that this node has put on its own disk, so that their upload need not cut them again. */
export const storedCuts = new WeakMap<Uint8Array, CutValue>();

/** Do not modify `value` while the result is in use. */
export function* cut(value: Uint8Array): Sliced<CutValue> {
  const data = new Map<Hash, Uint8Array>();
  const lists = new Map<Hash, Uint8Array>();
  const scratch = new Uint8Array(1 + dataBytes.most);
  let parts: Part[] = [];
  for (let start = 0; start < value.length;) {
    const piece = value.subarray(start, endOfData(value, start));
    scratch.set(piece, 1);
    const name = hashOf(scratch.subarray(0, 1 + piece.length));
    data.set(name, piece);
    start += piece.length;
    if (parts.push({ hash: name, bytes: piece.length }) % 16 === 0) yield;
  }
  let level = 0;
  do {
    level += 1;
    const above: Part[] = [];
    for (const group of groupsOf(parts)) {
      const list = encodeList(level, group);
      const name = hashOf(list);
      lists.set(name, list);
      above.push({ hash: name, bytes: sizeOf(group) });
      yield;
    }
    parts = above;
  } while (parts.length > 1);
  return { reference: parts[0] as Part, lists, data, chunk: (name) => lists.get(name) ?? dataChunk(data.get(name)) };
}

const dataLevel = Uint8Array.of(0);

/** Returns a chunk of this value without a copy, as views that are still to be joined. */
export function viewsOf({ lists, data }: CutValue, name: Hash): readonly Uint8Array[] {
  const piece = data.get(name);
  return piece === undefined ? [lists.get(name) as Uint8Array] : [dataLevel, piece];
}

function dataChunk(piece: Uint8Array | undefined): Uint8Array | undefined {
  if (piece === undefined) return undefined;
  const chunk = allocateChunk(1 + piece.length);
  chunk.set(piece, 1);
  return chunk;
}

function endOfData(value: Uint8Array, start: number): number {
  const first = start + dataBytes.least;
  const last = Math.min(value.length, start + dataBytes.most);
  if (first >= last) return last;
  // A byte has left the hash after 32 more.
  let rolling = 0;
  for (let at = first - 32; at < first; at++) rolling = ((rolling << 1) + (gear[value[at] as number] as number)) | 0;
  for (let at = first; at < last; at++) {
    if (rolling >>> cutShift === 0) return at;
    rolling = ((rolling << 1) + (gear[value[at] as number] as number)) | 0;
  }
  return last;
}

function* groupsOf(parts: readonly Part[]): Generator<readonly Part[]> {
  let start = 0;
  if (parts.length > listEntries.most) {
    for (let end = 1; end < parts.length; end++) {
      const isCut = end - start >= listEntries.least && parts[end - 1]?.hash.endsWith('0') === true;
      if (!isCut && end - start < listEntries.most) continue;
      yield parts.slice(start, end);
      start = end;
    }
  }
  yield parts.slice(start);
}
