/**
 * Deletes the pages that neither the live tree nor a kept root has. It keeps no counts on disk, so a crash cannot make
 * it delete too much. It can only leave pages behind, and the scrub finds those.
 *
 * A page is dead from when the tree replaces it until the tree writes the same page again. So a dead page is in no root
 * that was sealed after its death. It waits for the last root before it to be let go. If still older roots are kept then,
 * they are searched for it. A page that is spilled and replaced between two seals is in no root, and does not wait.
 */
import type { Hash } from '../chunk-store.ts';
import type { Page } from './page.ts';
import { PageCache } from './page-cache.ts';
import { PageScrub } from './page-scrub.ts';
import type { RowTree } from './row-tree.ts';
import { checkedPage, holds, type PagePosition, positionOf, readPage } from './stored-pages.ts';

/** Returns all roots that are still needed. Each must be whole in the store. Undefined pauses the collector. */
export type KeptRoots = () => Iterable<Hash | undefined> | undefined;

/** What one call of `collect` may do. Deleting a page counts 1. */
const workPerCall = 512;
const workPerSearch = 16;
const maxDatedRoots = 1024;
const pausedMs = 1000;
/** What pages wait for that need not wait. */
const noRoot = '';
/** The date of an unknown root, and of the death of a page that no seal has seen. So only such roots are searched for it. */
const longAgo = -1;

export class PageCollector {
  readonly #tree: RowTree;
  readonly #kept: KeptRoots;
  readonly #maxWaiting: number;
  readonly #scrub: PageScrub;
  /** Its own, so that searches do not push the pages of commands out of the tree's cache. */
  readonly #branches = new PageCache(2 << 20);
  /** Counts the seals. */
  #now = 0;
  #lastRoot = noRoot;
  /** Pages that the store has got since the last seal. */
  readonly #young = new Set<Hash>();
  readonly #sealedAt = new Map<Hash, number>();
  readonly #diedAt = new Map<Hash, number>();
  /** Dead pages, by the root that they wait for. Some may have been written again since. */
  readonly #waiting = new Map<Hash, Hash[]>();
  #waitingCount = 0;

  /** `maxWaiting` bounds the memory: a dead page takes about 150 bytes. Further ones are left to the scrub. */
  constructor(tree: RowTree, kept: KeptRoots, maxWaiting = 100_000) {
    this.#tree = tree;
    this.#kept = kept;
    this.#maxWaiting = maxWaiting;
    this.#scrub = new PageScrub(tree);
    tree.observer = {
      onReplaced: (hash) => {
        if (this.#young.delete(hash)) this.#onDead(hash, longAgo, noRoot);
        else this.#onDead(hash, this.#now, this.#lastRoot);
      },
      onWriting: (hash, isSpill) => {
        this.#diedAt.delete(hash);
        if (isSpill && this.#young.size < maxWaiting / 2 && !tree.store.has(hash)) this.#young.add(hash);
      },
      // Deleting these costs less than writing them did, and it cannot fall behind.
      onSpilled: () => this.#collect([noRoot], Infinity),
      onSealed: (root) => this.#onSealed(root),
      onOpened: (root) => {
        // The new tree may have any of them.
        this.#diedAt.clear();
        this.#waiting.clear();
        this.#waitingCount = 0;
        this.#onSealed(root);
        this.#scrub.hurry();
      },
    };
  }

  /** The pages that the live tree has replaced, and that are not deleted yet. */
  get deadPages(): number {
    return this.#diedAt.size;
  }

  /** See `PageScrub.check`. */
  check(): Generator<number, void> {
    return this.#scrub.check();
  }

  /** Deletes some dead pages. Returns true if more may follow at once. Throws `DATA_DIR_UNUSABLE`. */
  collect(): boolean {
    return this.#collect(this.#waiting.keys(), workPerCall);
  }

  /**
   * Checks a few pages, and deletes those that nothing has. Returns the milliseconds until the next call.
   * Throws `DATA_DIR_UNUSABLE` if a page of the live tree is missing or damaged.
   */
  scrub(): number {
    const roots = this.#roots();
    if (roots === undefined) return pausedMs;
    return this.#scrub.step((position) => {
      if (this.#diedAt.has(position.hash) || holds(this.#tree.top, position, this.#read)) return false;
      const holder = this.#holder(position, roots);
      if (holder === undefined) this.#tree.store.delete(position.hash);
      else this.#onDead(position.hash, this.#now, holder);
      return holder === undefined;
    });
  }

  #collect(awaited: Iterable<Hash>, maxWork: number): boolean {
    const roots = this.#roots();
    if (roots === undefined) return false;
    let work = 0;
    for (const root of awaited) {
      if (roots.includes(root)) continue;
      for (const pages = this.#waiting.get(root) ?? []; pages.length > 0; this.#waitingCount--) {
        if (work >= maxWork) return true;
        work += this.#release(pages.pop() as Hash, roots);
      }
      this.#waiting.delete(root);
    }
    return false;
  }

  /** Returns the roots to keep, newest first. */
  #roots(): Hash[] | undefined {
    const kept = this.#kept();
    if (kept === undefined) {
      // A pause is for a copy, which may leave pages behind.
      this.#scrub.hurry();
      return undefined;
    }
    const roots = [...new Set([this.#lastRoot, ...kept])].filter((root): root is Hash => Boolean(root));
    // If such a root is copied again, it may have young pages.
    for (const root of this.#sealedAt.keys()) if (!roots.includes(root)) this.#sealedAt.delete(root);
    return roots.sort((a, b) => this.#dateOf(b) - this.#dateOf(a));
  }

  #dateOf(root: Hash): number {
    return this.#sealedAt.get(root) ?? longAgo;
  }

  readonly #read = (hash: Hash): Page | undefined => this.#branches.load(hash, () => readPage(this.#tree.store, hash));

  #holder(position: PagePosition, roots: readonly Hash[]): Hash | undefined {
    return roots.find((root) => holds(root, position, this.#read));
  }

  /** Deletes a page, or lets it wait for another root. Returns the work done. */
  #release(hash: Hash, roots: readonly Hash[]): number {
    const diedAt = this.#diedAt.get(hash);
    if (diedAt === undefined) return 1;
    const { store } = this.#tree;
    const older = roots.filter((root) => this.#dateOf(root) <= diedAt);
    const page = older.length > 0 ? checkedPage(hash, store.get(hash)) : undefined;
    const holder = page && this.#holder(positionOf(hash, page), older);
    if (holder !== undefined) this.#wait(hash, holder);
    else {
      this.#diedAt.delete(hash);
      // A page that cannot be read cannot be searched for. The scrub will judge it.
      if (older.length === 0 || page !== undefined) store.delete(hash);
    }
    return 1 + older.length * workPerSearch;
  }

  #onSealed(root: Hash | undefined): void {
    this.#now++;
    this.#lastRoot = root ?? noRoot;
    this.#young.clear();
    if (root === undefined) return;
    this.#sealedAt.delete(root);
    this.#sealedAt.set(root, this.#now);
    if (this.#sealedAt.size > maxDatedRoots) this.#sealedAt.delete(this.#sealedAt.keys().next().value as Hash);
  }

  #onDead(hash: Hash, at: number, root: Hash): void {
    if (this.#waitingCount >= this.#maxWaiting) this.#forgetOldest();
    this.#diedAt.set(hash, at);
    this.#wait(hash, root);
  }

  #wait(hash: Hash, root: Hash): void {
    const pages = this.#waiting.get(root);
    if (pages === undefined) this.#waiting.set(root, [hash]);
    else pages.push(hash);
    this.#waitingCount++;
  }

  #forgetOldest(): void {
    this.#scrub.hurry();
    for (const [root, pages] of this.#waiting) {
      const hash = pages.pop();
      if (pages.length === 0) this.#waiting.delete(root);
      if (hash === undefined) continue;
      this.#diedAt.delete(hash);
      this.#waitingCount--;
      return;
    }
  }
}
