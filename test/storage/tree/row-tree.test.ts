import { describe, expect, it, vi } from 'vitest';
import { MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { seeds } from '../../simulation/seeds.ts';
import { damage, filledTree, namesOf, randomOf, randomRow, rowsOf } from './rows.ts';

const hex = (bytes?: Uint8Array) => bytes && Buffer.from(bytes).toString('hex');
const shown = (row?: [string, Uint8Array]) => row && [row[0], hex(row[1])];

const numbered = (table: string, i: number) => `${table} ${String(i).padStart(6, '0')}`;

/** Returns the mean size of the tree's pages. */
function meanPageBytes(tree: RowTree): number {
  const names = namesOf(tree.store, tree.seal());
  return names.reduce((sum, name) => sum + (tree.store.get(name)?.length ?? 0), 0) / names.length;
}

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

  it('gives the root that other versions give', () => {
    const random = randomOf(1);
    const roots = [300, undefined].map((pageBytes) => {
      const tree = new RowTree(undefined, pageBytes === undefined ? {} : { pageBytes });
      for (let step = 0; step < 8000; step++) {
        const [key, value] = randomRow(random);
        if (random(10) < (step < 5000 ? 9 : 4)) tree.put(key, value);
        else tree.delete(tree.lower(key)?.[0] ?? key);
        tree.put(numbered('log', step), value.subarray(0, 90));
      }
      return tree.seal();
    });
    // Validators that split pages differently cannot agree. A change here needs a new format of the agreed state.
    expect(roots).toMatchInlineSnapshot(`
      [
        "482ea4b7465a9ccc625e9b4ac303d36ed52c64f00ca452f58e2f14deb8c3a627",
        "58f4e7addace43818f231e9b9cadedf62b4a7b59578a6863e41fbac1d9d573ad",
      ]
    `);
  });

  it('fills its pages when several tables grow at their ends, and merges them when most rows go', () => {
    const tree = new RowTree();
    const tables = ['first', 'second', 'third'];
    for (let i = 0; i < 3000; i++) for (const table of tables) tree.put(numbered(table, i), new Uint8Array(300));
    expect(meanPageBytes(tree)).toBeGreaterThan(7500);
    for (let i = 0; i < 3000; i++) for (const table of tables) if (i % 20 > 0) tree.delete(numbered(table, i));
    expect(meanPageBytes(tree)).toBeGreaterThan(2000);
  });

  it('stores the prefix that keys share once in a page', () => {
    const tree = new RowTree();
    for (let i = 0; i < 1000; i++) tree.put(numbered('p'.repeat(1500), i), new Uint8Array(1));
    tree.seal();
    expect(tree.store.bytes).toBeLessThan(25_000);
  });

  it('leaves little for a seal if it spills, and keeps the pages that change all the time', () => {
    const tree = new RowTree(undefined, { changedBytes: 100_000 });
    for (let i = 0; i < 5000; i++) tree.put(numbered('cold', i), new Uint8Array(300));
    tree.put('hot', new Uint8Array(7999));
    tree.seal();
    const put = vi.spyOn(tree.store, 'put');
    const random = randomOf(1);
    for (let i = 0; i < 500; i++) {
      tree.put(numbered('cold', random(5000)), new Uint8Array(300).fill(i));
      tree.put('hot', new Uint8Array(7999).fill(i));
      tree.spill();
    }
    expect(put.mock.calls.filter(([, bytes]) => Buffer.from(bytes).includes('hot', 0) && bytes[0] === 0)).toEqual([]);
    put.mockClear();
    tree.seal();
    expect(put.mock.calls.reduce((sum, [, bytes]) => sum + bytes.length, 0)).toBeLessThanOrEqual(100_000);
  });

  it('reads a page once while the cache has room, and again when it has none', () => {
    const { store, root } = ((tree) => ({ store: tree.store, root: tree.seal() }))(filledTree(2000));
    const pages = namesOf(store, root).length;
    const readsWith = (cacheBytes: number) => {
      const get = vi.spyOn(store, 'get').mockClear();
      const tree = new RowTree(store, { cacheBytes });
      tree.open(root);
      rowsOf(tree);
      rowsOf(tree);
      return get.mock.calls.length;
    };
    expect(readsWith(10 << 20)).toBe(pages);
    expect(readsWith(50_000)).toBeGreaterThan(1.9 * pages);
  });

  it('copies values in, and never changes one that it has returned', () => {
    const tree = new RowTree();
    const foreign = new Uint8Array(1 << 20).fill(1);
    tree.put('a', foreign.subarray(0, 100));
    foreign.fill(2);
    const value = tree.get('a');
    for (let i = 0; i < 100; i++) tree.put('a', foreign.subarray(0, 100));
    expect(value).toEqual(new Uint8Array(100).fill(1));
    expect(tree.get('a')?.buffer.byteLength).toBeLessThan(20_000);
  });

  it.each(['missing', 'damaged'])('refuses to read a %s page', (fault) => {
    const written = filledTree(100);
    const { store } = written;
    const root = written.seal();
    const leaf = namesOf(store, root).find((name) => store.get(name)?.[0] === 0) as string;
    if (fault === 'missing') store.delete(leaf);
    else damage(store, leaf);
    const tree = new RowTree(store);
    tree.open(root);
    const error = { code: 'DATA_DIR_UNUSABLE', data: { reason: 'damaged', page: leaf } };
    expect(() => rowsOf(tree)).toThrow(expect.objectContaining({ ...error, message: expect.stringContaining(fault) }));
  });
});
