import { describe, expect, it, vi } from 'vitest';
import { MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import type { RowValue } from '../../../src/storage/tree/page.ts';
import { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { seeds } from '../../simulation/seeds.ts';
import { damage, filledTree, namesOf, randomOf, randomRow, rowsOf } from './rows.ts';

const hex = (bytes?: RowValue) => bytes && Buffer.from(bytes as Uint8Array).toString('hex');
const shown = (row?: [string, RowValue]) => row && [row[0], hex(row[1])];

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
        "da9bea60835383bfd644c19124afa2f748d513b18030adb38ae37e4621ce42c6",
        "74afd5e0140b8dbec10a21b08dfb997801207743ad3c127838b4bcc9c6e98f9e",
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
    for (let i = 0; i < 1000; i++) tree.put(numbered('p'.repeat(300), i), new Uint8Array(1));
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

  it('takes more memory only for pages that it had to read, and gives it back at once', () => {
    const tree = filledTree(2000, undefined, { cacheBytes: 50_000 });
    tree.resize({ cacheBytes: 10 << 20, changedBytes: 1 << 20 });
    const pages = namesOf(tree.store, tree.seal()).length;
    const readsOfScan = () => {
      const get = vi.spyOn(tree.store, 'get').mockClear();
      rowsOf(tree);
      return get.mock.calls.length;
    };
    const reads = Array.from({ length: 4 }, readsOfScan);
    expect(reads[0]).toBeGreaterThan(0.9 * pages);
    expect(reads[3]).toBe(0);
    tree.resize({ cacheBytes: 50_000, changedBytes: 1 << 20 });
    expect(readsOfScan()).toBeGreaterThanOrEqual(pages);
  });

  it('encodes a deferred value only if it is there when its page is written', () => {
    const [tree, plain] = [new RowTree(), new RowTree()];
    const writeTo = vi.fn((target: Uint8Array, at: number) => target.set([1, 2], at));
    for (const key of ['a', 'a', 'b']) tree.put(key, { length: 2, writeTo });
    tree.delete('b');
    plain.put('a', Uint8Array.of(1, 2));
    expect(tree.seal()).toBe(plain.seal());
    expect(writeTo).toHaveBeenCalledTimes(1);
  });

  it('never changes a value that it has returned', () => {
    const tree = new RowTree();
    tree.put('a', new Uint8Array(100).fill(1));
    tree.seal();
    const value = tree.get('a');
    tree.put('a', new Uint8Array(100).fill(2));
    tree.seal();
    expect(value).toEqual(new Uint8Array(100).fill(1));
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
