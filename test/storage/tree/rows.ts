/** Rows for the tests of the tree. */
import type { RowTree } from '../../../src/storage/tree/row-tree.ts';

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
