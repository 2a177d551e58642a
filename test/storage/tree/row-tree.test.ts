import { describe, expect, it } from 'vitest';
import { MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { seeds } from '../../simulation/seeds.ts';
import { randomOf, randomRow, rowsOf } from './rows.ts';

const hex = (bytes?: Uint8Array) => bytes && Buffer.from(bytes).toString('hex');
const shown = (row?: [string, Uint8Array]) => row && [row[0], hex(row[1])];

describe('the row tree', () => {
  it.each(seeds(12))('is a sorted map whose root depends only on its puts and deletes (seed %i)', (seed) => {
    const random = randomOf(seed);
    for (const pageBytes of [100, 400, 8000]) {
      const plain = new RowTree(undefined, { pageBytes });
      const store = new MemoryChunkStore();
      const options = { pageBytes, cacheBytes: random(2) * 20_000, changedBytes: 20_000 };
      let tree = new RowTree(store, options);
      const model = new Map();
      for (let step = 0; step < 2400; step++) {
        const [key, value] = randomRow(random);
        if (random(10) < (step % 1200 < 700 ? 8 : 1)) {
          plain.put(key, value);
          expect(hex(tree.put(key, value))).toBe(model.get(key));
          model.set(key, hex(value));
        } else {
          const gone = random(8) > 0 ? (tree.ceiling(key)?.[0] ?? key) : key;
          plain.delete(gone);
          expect(hex(tree.delete(gone))).toBe(model.get(gone));
          model.delete(gone);
        }
        if (random(3) === 0) tree.spill();
        if (random(100) === 0) {
          const root = tree.seal();
          tree = new RowTree(store, options);
          tree.open(root);
        }
        if (random(20) > 0) continue;
        const rows = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
        const [probe] = randomRow(random);
        expect(hex(tree.get(probe))).toBe(model.get(probe));
        expect(shown(tree.ceiling(probe))).toEqual(rows.find(([other]) => other >= probe));
        expect(shown(tree.lower(probe))).toEqual(rows.findLast(([other]) => other < probe));
      }
      expect(rowsOf(tree).map(shown)).toEqual([...model].sort(([a], [b]) => (a < b ? -1 : 1)));
      expect(tree.seal()).toBe(plain.seal());
      for (const key of model.keys()) tree.delete(key);
      expect(tree.seal()).toBeUndefined();
    }
  });
});
