/**
 * A page of the row tree, in memory and as bytes.
 *
 *   page    = level, number of keys, key …, then a value for each key (level 0) or one more child than keys
 *   key     = code units shared with the key before, number of further code units, each of them
 *   value   = length, bytes
 *   child   = 32 bytes of hash
 *
 * All numbers are shortest LEB128. Keys are UTF-16 code units, not UTF-8, so that every string survives unchanged.
 */
import type { Hash } from '../chunk-store.ts';

interface Common {
  /** Ascending. In a branch, `keys[i]` is greater than all keys of `children[i]`, and at most those of the next. */
  keys: string[];
  /** The encoded size of keys, values and children. */
  size: number;
  /** When it last changed, in the tree's count of changes. Not encoded. */
  touched: number;
}

/** Values lie in one buffer, so a row costs no object. It is only appended to, so views of it stay valid. */
export interface Leaf extends Common {
  readonly level: 0;
  readonly children: undefined;
  heap: Uint8Array;
  used: number;
  /** Where in `heap` each value begins, with its length. */
  offsets: number[];
}

export interface Branch extends Common {
  readonly level: number;
  children: Child[];
}

export type Page = Leaf | Branch;

/** A changed page, or the hash of a stored one. */
export type Child = Page | Hash;

export const hashBytes = 32;
const maxLevel = 64;
/** Far above any real key. Bounds the memory that shared prefixes can unfold to. */
export const maxKeyLength = 8192;
export const maxKeys = 128;

export const isLeaf = (page: Page): page is Leaf => page.children === undefined;

export function newLeaf(keys: string[], offsets: number[], heap: Uint8Array, size: number): Leaf {
  return { level: 0, keys, size, touched: 0, children: undefined, heap, used: heap.length, offsets };
}

export function newBranch(level: number, keys: string[], children: Child[], size: number): Branch {
  return { level, keys, size, touched: 0, children };
}

export const numberBytes = (n: number): number => (n < 0x80 ? 1 : n < 0x4000 ? 2 : n < 0x20_0000 ? 3 : 4);

export function writeNumber(bytes: Uint8Array, offset: number, n: number): number {
  let at = offset;
  let rest = n;
  for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at] = rest;
  return at + 1;
}

/** For bytes that are known to be well formed. */
function numberAt(bytes: Uint8Array, offset: number): number {
  let n = 0;
  for (let at = offset, shift = 0; ; shift += 7) {
    const byte = bytes[at++] as number;
    n |= (byte & 0x7f) << shift;
    if (byte < 0x80) return n;
  }
}

export function sharedLength(a: string, b: string): number {
  const most = Math.min(a.length, b.length);
  let length = 0;
  while (length < most && a.charCodeAt(length) === b.charCodeAt(length)) length++;
  return length;
}

/** Returns the encoded size of `key` behind `before`. */
export function keyBytes(before: string, key: string): number {
  const shared = sharedLength(before, key);
  let bytes = numberBytes(shared) + numberBytes(key.length - shared);
  for (let i = shared; i < key.length; i++) bytes += numberBytes(key.charCodeAt(i));
  return bytes;
}

/** Returns the encoded size of a value, with its length. */
export function valueBytesAt(leaf: Leaf, index: number): number {
  const length = numberAt(leaf.heap, leaf.offsets[index] as number);
  return numberBytes(length) + length;
}

export function valueAt(leaf: Leaf, index: number): Uint8Array {
  const offset = leaf.offsets[index] as number;
  const length = numberAt(leaf.heap, offset);
  const start = offset + numberBytes(length);
  return leaf.heap.subarray(start, start + length);
}

/** Copies the values to `target` from `start`, and makes it the leaf's heap. Neighbours are copied in one piece. */
export function moveValues(leaf: Leaf, target: Uint8Array, start: number): void {
  const { heap, offsets } = leaf;
  let at = start;
  let from = 0;
  let to = 0;
  for (let i = 0; i < offsets.length; i++) {
    const offset = offsets[i] as number;
    if (offset !== to) {
      copy(heap, from, to, target, at - (to - from));
      from = offset;
    }
    const bytes = valueBytesAt(leaf, i);
    to = offset + bytes;
    offsets[i] = at;
    at += bytes;
  }
  copy(heap, from, to, target, at - (to - from));
  leaf.heap = target;
  leaf.used = at;
}

function copy(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): void {
  // A view costs more than a short loop.
  if (to - from > 48) target.set(source.subarray(from, to), at);
  else for (let i = from; i < to; i++) target[at + i - from] = source[i] as number;
}

/** The children of a branch must all be hashes. A leaf's values live in the result afterwards. */
export function encodePage(page: Page): Uint8Array {
  const bytes = new Uint8Array(1 + numberBytes(page.keys.length) + page.size);
  bytes[0] = page.level;
  let at = writeNumber(bytes, 1, page.keys.length);
  let before = '';
  for (const key of page.keys) {
    const shared = sharedLength(before, key);
    at = writeNumber(bytes, writeNumber(bytes, at, shared), key.length - shared);
    for (let i = shared; i < key.length; i++) at = writeNumber(bytes, at, key.charCodeAt(i));
    before = key;
  }
  if (isLeaf(page)) moveValues(page, bytes, at);
  else bytes.set(Buffer.from(page.children.join(''), 'hex'), at);
  return bytes;
}

/** Reads numbers. After a fault, `failed` is set and they are 0. */
class Reader {
  at = 0;
  failed = false;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  number(most: number): number {
    let n = 0;
    for (let shift = 0; shift < 28 && this.at < this.#bytes.length; shift += 7) {
      const byte = this.#bytes[this.at++] as number;
      n |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      if (n > most || (byte === 0 && shift > 0)) break;
      return n;
    }
    this.failed = true;
    return 0;
  }
}

function readKeys(reader: Reader, count: number): string[] {
  const keys: string[] = [];
  const units: number[] = [];
  while (keys.length < count && !reader.failed) {
    const shared = reader.number(units.length);
    const length = shared + reader.number(maxKeyLength - shared);
    const replaced = shared < units.length ? (units[shared] as number) : -1;
    for (let i = shared; i < length; i++) units[i] = reader.number(0xffff);
    if (units.length !== length) units.length = length;
    // The first new unit must be greater: then keys ascend, and share all that they can.
    if (keys.length > 0 && (length === shared || (units[shared] as number) <= replaced)) reader.failed = true;
    keys.push(String.fromCharCode.apply(undefined, units));
  }
  return keys;
}

/** Returns undefined unless `encodePage` gives exactly these bytes for some page. A leaf keeps them as its heap. */
export function decodePage(bytes: Uint8Array): Page | undefined {
  const reader = new Reader(bytes);
  const level = reader.number(maxLevel);
  const count = reader.number(maxKeys);
  const size = bytes.length - reader.at;
  const keys = readKeys(reader, count);
  if (reader.failed || count === 0) return undefined;
  if (level > 0) {
    if (bytes.length - reader.at !== (count + 1) * hashBytes) return undefined;
    const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const children: Child[] = [];
    for (let at = reader.at; at < bytes.length; at += hashBytes)
      children.push(view.toString('hex', at, at + hashBytes));
    return newBranch(level, keys, children, size);
  }
  const offsets: number[] = [];
  while (offsets.length < count) {
    offsets.push(reader.at);
    const length = reader.number(bytes.length);
    reader.at += length;
  }
  if (reader.failed || reader.at !== bytes.length) return undefined;
  // A plain view, because the views of a Buffer are slower to make.
  return newLeaf(keys, offsets, new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), size);
}

/** Returns how many keys are less than `key`. */
export function countBelow(keys: readonly string[], key: string): number {
  let low = 0;
  for (let high = keys.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the index of the child whose range has `key`. */
export function childIndex({ keys }: Branch, key: string): number {
  const index = countBelow(keys, key);
  return index < keys.length && keys[index] === key ? index + 1 : index;
}
