/** Rows for the tests of the tree. */
import { type ChunkStore, MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import { RowTree, type RowTreeOptions } from '../../../src/storage/tree/row-tree.ts';
import { pagesOf } from '../../../src/storage/tree/stored-pages.ts';

/** Returns a function that gives whole numbers below its argument. */
export function randomOf(seed: number) {
  let state = Math.imul(seed + 1, 0x9e3779b1) | 1;
  return (below: number) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % below;
  };
}

const prefixes = ['', 'a', 'tasks\0', 'tasks\0é\uffff', '\ud800', 'long'.repeat(40)];

export function randomRow(random: (below: number) => number): [string, Uint8Array] {
  const key = prefixes[random(prefixes.length)] + (random(50) === 0 ? '' : random(300).toString(random(2) ? 4 : 36));
  const length = random(60) === 0 ? random(20_000) : random(3) === 0 ? random(200) : random(4);
  return [key, new Uint8Array(length).fill(random(256), random(length + 1))];
}

export function rowsOf(tree: RowTree) {
  const rows = [];
  for (let row = tree.ceiling(''); row !== undefined; row = tree.ceiling(`${row[0]}\0`)) rows.push(row);
  return rows;
}

/** Puts and deletes rows from so few that pages often come back as they were. */
export function churn(tree: RowTree, random: (below: number) => number, steps: number, keys = 300): void {
  for (let step = 0; step < steps; step++) {
    const key = String(random(4) === 0 ? random(keys) : random(8) * 37).padStart(5, '0');
    if (random(3) === 0) tree.delete(key);
    else tree.put(key, new Uint8Array(10).fill(random(2)));
  }
}

/** Returns a tree of small pages with this many rows. */
export function filledTree(rows: number, store = new MemoryChunkStore(), options: RowTreeOptions = {}): RowTree {
  const tree = new RowTree(store, { pageBytes: 160, ...options });
  for (let i = 0; i < rows; i++) tree.put(String(i).padStart(5, '0'), new Uint8Array(10));
  return tree;
}

/** Returns the names of all pages of these roots, in order. Throws if one is missing or damaged. */
export const namesOf = (store: ChunkStore, ...roots: (string | undefined)[]): string[] =>
  [...new Set(roots.flatMap((root) => [...pagesOf(store, root)].map(([hash]) => hash)))].sort();

export function damage(store: ChunkStore, hash: string): void {
  store.put(
    hash,
    Uint8Array.from(store.get(hash) ?? [], (byte, i) => (i === 5 ? byte ^ 1 : byte)),
  );
}
