/** Sizes the page buffers of a process by its machine, and divides them among its trees. */
import { type PageBuffers, type RowTree, smallBuffers } from './row-tree.ts';

/** This holds an index of 300,000 scattered keys. See decision 90 for what the sizes gain. */
const maxCacheBytes = 64 << 20;
/** Even among many trees, each must hold its upper branches. */
const leastCacheBytes = 2 << 20;

export class PageBudget {
  readonly total: PageBuffers;
  readonly #trees = new Set<RowTree>();

  /** The shares are small, because V8 lets a heap grow to several times what is alive in it. */
  constructor(memoryBytes: number, heapLimitBytes: number) {
    const bytes = Math.min(memoryBytes / 64, heapLimitBytes / 16, maxCacheBytes);
    this.total = {
      cacheBytes: Math.max(bytes, smallBuffers.cacheBytes),
      changedBytes: Math.max(bytes / 8, smallBuffers.changedBytes),
    };
  }

  add(tree: RowTree): void {
    this.#trees.add(tree);
    this.#divide();
  }

  remove(tree: RowTree): void {
    this.#trees.delete(tree);
    this.#divide();
  }

  #divide(): void {
    const count = this.#trees.size;
    for (const tree of this.#trees) {
      tree.resize({
        cacheBytes: Math.max(this.total.cacheBytes / count, leastCacheBytes),
        changedBytes: Math.max(this.total.changedBytes / count, smallBuffers.changedBytes),
      });
    }
  }
}
