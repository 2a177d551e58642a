import { describe, expect, it, vi } from 'vitest';
import { type ChunkStore, MemoryChunkStore } from '../../../src/storage/chunk-store.ts';
import { TreeCopier } from '../../../src/storage/tree/tree-copier.ts';
import { seeds } from '../../simulation/seeds.ts';
import { churn, damage, filledTree, namesOf, randomOf } from './rows.ts';

/** Returns the pages that were asked for. */
function copy(copier: TreeCopier, source: ChunkStore, root: string | undefined): string[] {
  const asked: string[] = [];
  copier.aim(root);
  while (!copier.done) {
    expect(copier.isBusy).toBe(true);
    for (const hash of copier.wanted(100)) {
      asked.push(hash);
      expect(copier.accept(hash, source.get(hash))).toBe(true);
    }
  }
  return asked.sort();
}

describe('the copier of trees', () => {
  it.each(seeds(30))('ends with a whole tree after lies, losses, crashes and newer roots (seed %i)', (seed) => {
    const random = randomOf(seed);
    const tree = filledTree(random(4) === 0 ? random(10) : 600);
    const source = tree.store;
    const target = new MemoryChunkStore();
    let root = tree.seal();
    let copier = new TreeCopier(target);
    let asked: string[] = [];
    for (let step = 0; step < 150 || !copier.done; step++) {
      if (step < 150 && random(10) === 0) {
        churn(tree, random, 10, 600);
        root = tree.seal();
      }
      if (step < 150 && random(20) === 0) {
        // Between two copies, the collector may delete any page.
        for (const name of target.names('', Infinity)) if (random(10) === 0) target.delete(name);
        copier = new TreeCopier(target);
        asked = [];
      }
      copier.aim(root);
      const wanted = copier.wanted(random(12));
      expect(wanted.filter((hash) => target.has(hash) || asked.includes(hash))).toEqual([]);
      asked.push(...wanted);
      if (!copier.done && !copier.isBusy) expect(asked).not.toEqual([]);
      for (let answers = random(12); answers > 0 && asked.length > 0; answers--) {
        const [hash] = asked.splice(random(asked.length), 1) as [string];
        const right = source.get(hash) as Uint8Array;
        const bytes = random(5) > 0 ? right : [undefined, right.subarray(1), Uint8Array.of(0, 1, 0, 0, 0)][random(3)];
        expect(copier.accept(hash, bytes)).toBe(bytes === right);
      }
      if (copier.done) expect(namesOf(target, root)).toEqual(namesOf(source, root));
    }
  });

  it.each(['a whole root', 'its own work'])('costs only the changes since %s', (known) => {
    const tree = filledTree(5000);
    const target = new MemoryChunkStore();
    const first = tree.seal();
    const copier = new TreeCopier(target);
    const had = copy(copier, tree.store, first);
    expect(had).toEqual(namesOf(tree.store, first));
    expect(copier.copied).toEqual({ pages: had.length, bytes: target.bytes });
    tree.put('02500', Uint8Array.of(1));
    const second = tree.seal();
    const looks = [vi.spyOn(target, 'get'), vi.spyOn(target, 'has')];
    const asked = copy(
      known === 'a whole root' ? new TreeCopier(target, { whole: [first] }) : copier,
      tree.store,
      second,
    );
    expect(asked).toEqual(namesOf(tree.store, second).filter((hash) => !had.includes(hash)));
    expect(looks.flatMap(({ mock }) => mock.calls).length).toBeLessThan(had.length / 20);
  });

  it('repairs exactly the pages that are missing or damaged', () => {
    const source = filledTree(1000);
    const target = filledTree(1000);
    const root = target.seal();
    const bad = namesOf(source.store, source.seal()).filter((hash, i) => i % 7 === 0 || hash === root);
    for (const [i, hash] of bad.entries()) {
      if (i % 2 === 0) damage(target.store, hash);
      else target.store.delete(hash);
    }
    expect(copy(new TreeCopier(target.store, { verify: true, whole: [root] }), source.store, root)).toEqual(bad);
    expect(namesOf(target.store, root)).toEqual(namesOf(source.store, root));
  });

  it('stores no page that it did not ask for', () => {
    const tree = filledTree(10);
    const root = tree.seal() as string;
    const target = new MemoryChunkStore();
    expect(new TreeCopier(target).accept(root, tree.store.get(root))).toBe(false);
    expect(target.bytes).toBe(0);
  });

  it('opens few branches at a time, however many pages it may ask for', () => {
    const tree = filledTree(20_000);
    const copier = new TreeCopier(new MemoryChunkStore());
    copier.aim(tree.seal());
    while (!copier.done) {
      const asked: string[] = [];
      while (copier.isBusy) asked.push(...copier.wanted(Infinity));
      expect(asked.filter((hash) => tree.store.get(hash)?.[0] !== 0).length).toBeLessThanOrEqual(64);
      for (const hash of asked) copier.accept(hash, tree.store.get(hash));
    }
  });
});
