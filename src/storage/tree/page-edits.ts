/**
 * How pages change, split and merge. These rules decide the root hash, so they are part of the agreed format. They look
 * only at what a page encodes.
 */
import {
  type Branch,
  type Child,
  entrySize,
  hashBytes,
  isLeaf,
  type Leaf,
  maxKeys,
  measured,
  newBranch,
  newLeaf,
  type Page,
  type RowValue,
  sharedLength,
  valueAt,
  valueLengthAt,
} from './page.ts';

export const defaultPageBytes = 8000;

function insertAt<T>(items: T[], index: number, item: T): void {
  if (index === items.length) items.push(item);
  else items.splice(index, 0, item);
}

export function insertRow(leaf: Leaf, index: number, key: string, value: RowValue): void {
  insertAt(leaf.keys, index, key);
  insertAt(leaf.values, index, value);
  leaf.size += key.length + value.length;
}

export function replaceValue(leaf: Leaf, index: number, value: RowValue): void {
  leaf.size += value.length - valueLengthAt(leaf, index);
  leaf.values[index] = value;
}

export function removeRow(leaf: Leaf, index: number): void {
  leaf.size -= entrySize(leaf, index);
  leaf.keys.splice(index, 1);
  leaf.values.splice(index, 1);
}

/** Adds `child` behind the child at `index`. */
export function insertChild(branch: Branch, index: number, separator: string, child: Child): void {
  insertAt(branch.keys, index, separator);
  insertAt(branch.children, index + 1, child);
  branch.size += separator.length + hashBytes;
}

/** Gives the child's range to the one before it, or else to the next. Returns the key that separated them. */
export function removeChild(branch: Branch, index: number): string {
  const separator = branch.keys.splice(Math.max(index - 1, 0), 1)[0] as string;
  branch.children.splice(index, 1);
  branch.size -= separator.length + hashBytes;
  return separator;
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
  for (let bytes = 0; count < keys.length && bytes < page.size / 2; count++) bytes += entrySize(page, count);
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
    // A copy: V8 compares a slice of a string several times more slowly, and every search passes separators.
    separator = first.split('', sharedLength(page.keys[count - 1] as string, first) + 1).join('');
    right = newLeaf(keys, page.values.splice(count), page.bytes);
  } else {
    separator = keys.shift() as string;
    right = newBranch(page.level, keys, page.children.splice(count + 1));
  }
  measured(page);
  right.touched = page.touched;
  return [separator, right];
}

/** Moves all of `right` to the end of its neighbour. */
export function merge(left: Page, separator: string, right: Page): void {
  if (isLeaf(left)) {
    for (let i = 0; i < right.keys.length; i++) left.values.push(valueAt(right as Leaf, i));
  } else {
    left.keys.push(separator);
    left.children.push(...(right as Branch).children);
  }
  left.keys.push(...right.keys);
  measured(left);
}
