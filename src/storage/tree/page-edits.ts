/**
 * How pages change, split and merge. These rules decide the root hash, so they are part of the agreed format. They look
 * only at what a page encodes.
 */
import {
  type Branch,
  type Child,
  hashBytes,
  isLeaf,
  keyBytes,
  type Leaf,
  maxKeys,
  moveValues,
  newBranch,
  newLeaf,
  numberBytes,
  type Page,
  sharedLength,
  valueBytesAt,
  writeNumber,
} from './page.ts';

export const defaultPageBytes = 8000;

/** Returns what `key` adds to the encoded keys between two others. */
function addedBytes(before: string, key: string, after: string | undefined): number {
  return keyBytes(before, key) + (after === undefined ? 0 : keyBytes(key, after) - keyBytes(before, after));
}

const keyBefore = (page: Page, index: number): string => (index > 0 ? (page.keys[index - 1] as string) : '');

function insertAt<T>(items: T[], index: number, item: T): void {
  if (index === items.length) items.push(item);
  else items.splice(index, 0, item);
}

function insertKey(page: Page, index: number, key: string): void {
  page.size += addedBytes(keyBefore(page, index), key, page.keys[index]);
  insertAt(page.keys, index, key);
}

function removeKey(page: Page, index: number): string {
  const key = page.keys.splice(index, 1)[0] as string;
  page.size -= addedBytes(keyBefore(page, index), key, page.keys[index]);
  return key;
}

/** Moves the values to a new heap, which leaves the replaced ones behind. */
function repack(leaf: Leaf, room: number): void {
  let bytes = room;
  for (let i = 0; i < leaf.offsets.length; i++) bytes += valueBytesAt(leaf, i);
  moveValues(leaf, new Uint8Array(bytes), 0);
}

/** Copies the value to the heap, and returns its offset. */
function append(leaf: Leaf, value: Uint8Array): number {
  const bytes = numberBytes(value.length) + value.length;
  if (leaf.used + bytes > leaf.heap.length) repack(leaf, bytes + Math.min(Math.max(leaf.size, 512), 16 * bytes, 8192));
  const offset = leaf.used;
  leaf.heap.set(value, writeNumber(leaf.heap, offset, value.length));
  leaf.used += bytes;
  leaf.size += bytes;
  return offset;
}

export function insertRow(leaf: Leaf, index: number, key: string, value: Uint8Array): void {
  insertAt(leaf.offsets, index, append(leaf, value));
  insertKey(leaf, index, key);
}

export function replaceValue(leaf: Leaf, index: number, value: Uint8Array): void {
  leaf.size -= valueBytesAt(leaf, index);
  leaf.offsets[index] = append(leaf, value);
}

export function removeRow(leaf: Leaf, index: number): void {
  leaf.size -= valueBytesAt(leaf, index);
  leaf.offsets.splice(index, 1);
  removeKey(leaf, index);
  // The heap may still hold a much larger value.
  if (leaf.heap.length > 16_384 + 2 * leaf.size) repack(leaf, 0);
}

/** Adds `child` behind the child at `index`. */
export function insertChild(branch: Branch, index: number, separator: string, child: Child): void {
  insertKey(branch, index, separator);
  insertAt(branch.children, index + 1, child);
  branch.size += hashBytes;
}

/** Gives the child's range to the one before it, or else to the next. Returns the key that separated them. */
export function removeChild(branch: Branch, index: number): string {
  branch.children.splice(index, 1);
  branch.size -= hashBytes;
  return removeKey(branch, Math.max(index - 1, 0));
}

const entryBytes = (page: Page, index: number): number =>
  keyBytes(keyBefore(page, index), page.keys[index] as string) + (isLeaf(page) ? valueBytesAt(page, index) : hashBytes);

function measure(page: Page): void {
  page.size = isLeaf(page) ? 0 : hashBytes;
  for (let i = 0; i < page.keys.length; i++) page.size += entryBytes(page, i);
}

/** Each half of a split keeps a key, and a branch gives one more to its parent. So some pages stay too large. */
export const mustSplit = (page: Page, pageBytes: number): boolean =>
  page.keys.length > maxKeys || (page.size > pageBytes && page.keys.length >= (isLeaf(page) ? 2 : 3));

export const isSparse = (page: Page, pageBytes: number): boolean =>
  page.size < pageBytes / 4 && page.keys.length < maxKeys / 4;

/** The result must have room, or the next insert would split it again. */
export const fitTogether = (a: Page, b: Page, pageBytes: number): boolean =>
  a.size + b.size <= pageBytes * 0.75 && a.keys.length + b.keys.length <= maxKeys * 0.75;

/** Returns how many keys stay in the left half. `added` is the index of the key that was just inserted, or -1. */
function splitPoint(page: Page, added: number): number {
  const { keys } = page;
  // A key that ends the page, or ends the keys with its prefix, is probably followed by greater ones. Halving would
  // leave every page of such a sequence half empty.
  if (added === keys.length - 1) return added;
  if (added > 0) {
    const key = keys[added] as string;
    if (sharedLength(key, keys[added + 1] as string) < sharedLength(keys[0] as string, key)) return added + 1;
  }
  let count = 0;
  for (let bytes = 0; count < keys.length && bytes < page.size / 2; count++) bytes += entryBytes(page, count);
  return count;
}

/** Moves the upper part of a page to a new one. Returns that, and the key that separates them. */
export function split(page: Page, added: number): [separator: string, right: Page] {
  const count = Math.max(1, Math.min(splitPoint(page, added), page.keys.length - (isLeaf(page) ? 1 : 2)));
  const keys = page.keys.splice(count);
  let separator: string;
  let right: Page;
  if (isLeaf(page)) {
    const first = keys[0] as string;
    separator = first.slice(0, sharedLength(page.keys[count - 1] as string, first) + 1);
    right = newLeaf(keys, page.offsets.splice(count), page.heap, 0);
    repack(page, 0);
    repack(right, 0);
  } else {
    separator = keys.shift() as string;
    right = newBranch(page.level, keys, page.children.splice(count + 1), 0);
  }
  measure(page);
  measure(right);
  right.touched = page.touched;
  return [separator, right];
}

/** Moves all of `right` to the end of its neighbour. */
export function merge(left: Page, separator: string, right: Page): void {
  if (isLeaf(left)) {
    const other = right as Leaf;
    repack(left, other.size);
    moveValues(other, left.heap, left.used);
    left.used = other.used;
    left.offsets.push(...other.offsets);
  } else {
    left.keys.push(separator);
    left.children.push(...(right as Branch).children);
  }
  left.keys.push(...right.keys);
  measure(left);
}
