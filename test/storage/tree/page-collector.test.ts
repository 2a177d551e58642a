import { describe, expect, it } from 'vitest';
import { MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import { PageCollector } from '../../../src/storage/tree/page-collector.ts';
import { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { seeds } from '../../simulation/seeds.ts';
import { churn, damage, filledTree, namesOf, randomOf } from './rows.ts';

type Root = string | undefined;

const options = { pageBytes: 160, changedBytes: 10_000, cacheBytes: 0 };
const damaged = expect.objectContaining({
  code: 'DATA_DIR_UNUSABLE',
  data: expect.objectContaining({ reason: 'damaged' }),
});

function collectAll(collector: PageCollector): void {
  while (collector.collect());
}

/** Scrubs until it rests. */
function scrubAll(collector: PageCollector): void {
  while (collector.scrub() < 60_000);
}

describe('the collector of pages', () => {
  it.each(seeds(20))('leaves exactly the pages of the kept roots, without a scrub (seed %i)', (seed) => {
    const random = randomOf(seed);
    const store = new MemoryChunkStore();
    const tree = new RowTree(store, options);
    let kept: Root[] = [];
    const collector = new PageCollector(tree, () => kept);
    for (let round = 0; round < 300; round++) {
      churn(tree, random, random(12));
      if (random(2) === 0) tree.spill();
      if (random(3) === 0) kept.push(tree.seal());
      // The oldest is let go least often, like a pin.
      if (kept.length > 4) kept.splice(random(12) === 0 ? 0 : 1 + random(3), 1);
      if (random(2) === 0) collector.collect();
      namesOf(store, ...kept);
    }
    tree.put('last', Uint8Array.of(1));
    kept = [tree.seal()];
    collectAll(collector);
    expect(store.names('', Infinity)).toEqual(namesOf(store, ...kept));
  });

  it.each(seeds(20))('survives restarts, opened roots and a full memory, and scrubs the rest (seed %i)', (seed) => {
    const random = randomOf(seed);
    const store = new MemoryChunkStore();
    const kept: Root[] = [];
    const start = () => {
      const tree = new RowTree(store, options);
      return { tree, collector: new PageCollector(tree, () => kept, 1 + random(60)) };
    };
    let { tree, collector } = start();
    for (let round = 0; round < 400; round++) {
      churn(tree, random, random(12));
      if (random(2) === 0) tree.spill();
      if (random(3) === 0) kept.push(tree.seal());
      if (kept.length > 4) kept.splice(random(4), 1);
      if (random(20) === 0) {
        if (random(2) === 0) ({ tree, collector } = start());
        tree.open(kept[random(4)]);
      }
      if (random(2) === 0) collector.collect();
      for (let steps = random(4); steps > 0; steps--) collector.scrub();
      namesOf(store, ...kept);
    }
    kept.splice(0, Infinity, tree.seal());
    tree.open(kept[0]);
    scrubAll(collector);
    expect(store.names('', Infinity)).toEqual(namesOf(store, ...kept));
  });

  it('keeps a page that died and was written again', () => {
    const tree = filledTree(100);
    const collector = new PageCollector(tree, () => []);
    const first = tree.seal();
    tree.put('00050', new Uint8Array(10).fill(1));
    tree.seal();
    tree.put('00050', new Uint8Array(10));
    tree.put('00001', new Uint8Array(10).fill(1));
    const last = tree.seal();
    collectAll(collector);
    expect(tree.store.names('', Infinity)).toEqual(namesOf(tree.store, last));
    expect(tree.store.has(first as string)).toBe(false);
  });

  it('does not let spilled pages pile up between two seals', () => {
    const tree = filledTree(1000, undefined, options);
    new PageCollector(tree, () => []);
    tree.seal();
    const before = tree.store.bytes;
    const random = randomOf(1);
    for (let i = 0; i < 5000; i++) {
      tree.put(String(random(1000)).padStart(5, '0'), Buffer.from(String(i).padStart(10)));
      tree.spill();
    }
    expect(tree.store.bytes).toBeLessThanOrEqual(2 * before);
  });

  it('keeps a spilled page that a copied root has too', () => {
    const change = (tree: RowTree, byte: number) => {
      tree.put('00050', new Uint8Array(10).fill(byte));
      tree.spill();
    };
    const tree = filledTree(100, undefined, { changedBytes: 0 });
    const kept: Root[] = [];
    const collector = new PageCollector(tree, () => kept);
    change(tree, 1);
    tree.seal();
    change(tree, 2);
    tree.seal();
    collectAll(collector);
    change(tree, 1);
    const other = filledTree(100, tree.store as MemoryChunkStore);
    change(other, 1);
    kept.push(other.seal());
    change(tree, 3);
    collectAll(collector);
    expect(() => namesOf(tree.store, ...kept)).not.toThrow();
  });

  it('sweeps without a pause while much of the store is garbage', () => {
    const tree = filledTree(3000);
    tree.seal();
    tree.open(undefined);
    const collector = new PageCollector(tree, () => []);
    let waitedMs = 0;
    for (let ms = 0; tree.store.bytes > 0; ms = collector.scrub()) waitedMs += ms;
    expect(waitedMs).toBeLessThanOrEqual(50);
  });

  it('deletes nothing while it is paused', () => {
    const tree = filledTree(100);
    let kept: Root[] | undefined;
    const collector = new PageCollector(tree, () => kept);
    tree.seal();
    churn(tree, randomOf(1), 50);
    filledTree(200, tree.store as MemoryChunkStore).seal();
    const root = tree.seal();
    const before = tree.store.bytes;
    collectAll(collector);
    for (let step = 0; step < 100; step++) collector.scrub();
    expect(tree.store.bytes).toBe(before);
    kept = [];
    collectAll(collector);
    scrubAll(collector);
    expect(tree.store.names('', Infinity)).toEqual(namesOf(tree.store, root));
  });

  it.each(['missing', 'damaged'])('finds any %s page of the live tree, also a cached one', (fault) => {
    for (const pageBytes of [160, 800]) {
      const tree = filledTree(pageBytes * 1.5, undefined, { pageBytes });
      const { store } = tree;
      for (const hash of namesOf(store, tree.seal())) {
        const bytes = store.get(hash) as Uint8Array;
        if (fault === 'missing') store.delete(hash);
        else damage(store, hash);
        expect(() => scrubAll(new PageCollector(tree, () => []))).toThrow(damaged);
        expect(store.has(hash)).toBe(fault === 'damaged');
        store.put(hash, bytes);
      }
    }
  });

  it('deletes a damaged page that nothing has, and leaves other names alone', () => {
    const tree = filledTree(100);
    const root = tree.seal();
    tree.store.put('0'.repeat(64), Uint8Array.of(1));
    tree.store.put('mark', Uint8Array.of(1));
    scrubAll(new PageCollector(tree, () => []));
    expect(tree.store.names('', Infinity)).toEqual([...namesOf(tree.store, root), 'mark']);
  });
});
