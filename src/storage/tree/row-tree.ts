/**
 * A sorted map from strings to bytes: a copy-on-write B+tree whose pages are named by their hash, so the root's hash is
 * a digest of all rows, and costs only the changed pages.
 *
 * Changed pages hang on the root as objects, and all others by their hash. The shape depends only on the order of puts
 * and deletes, never on when pages were written or on what is cached. No leaf is empty, and a branch has two children
 * or more. So every page has a key, and that key leads to it.
 */
import { type ChunkStore, type Hash, hashOf, MemoryChunkStore } from '../chunk-store.ts';
import {
  type Branch,
  type Child,
  childIndex,
  countBelow,
  defaultPageBytes,
  encodePage,
  fitTogether,
  insertChild,
  insertRow,
  isLeaf,
  isSparse,
  type Leaf,
  maxKeyLength,
  merge,
  mustSplit,
  newBranch,
  newLeaf,
  type Page,
  type RowValue,
  removeChild,
  removeRow,
  replaceValue,
  split,
  valueAt,
} from './page.ts';
import { PageCache } from './page-cache.ts';
import { readPage } from './stored-pages.ts';

type Row = [key: string, value: RowValue];

export interface PageBuffers {
  /** The memory for decoded pages that have not changed. */
  readonly cacheBytes: number;
  /** `spill` writes changed pages when they exceed this many bytes. */
  readonly changedBytes: number;
}

/** The default, which suits a small device. */
export const smallBuffers: PageBuffers = { cacheBytes: 16 << 20, changedBytes: 1 << 20 };

export interface RowTreeOptions extends Partial<PageBuffers> {
  /** The size of a page. Only tests set it, because it changes the root hash. */
  readonly pageBytes?: number;
}

/** `onReplaced` and `onWriting` must not use the tree: it is in the middle of a change. */
export interface TreeObserver {
  /** The live tree no longer has this stored page. */
  onReplaced(hash: Hash): void;
  /** Called before the page is put into the store. */
  onWriting(hash: Hash, isSpill: boolean): void;
  onSpilled(): void;
  onSealed(root: Hash | undefined): void;
  onOpened(root: Hash | undefined): void;
}

/** What writing a page costs besides its bytes, as bytes. */
const pageOverhead = 2048;
const costOf = (page: Page): number => page.size + pageOverhead;
/** What one spill writes at most: about a hundred full pages, which take a few milliseconds. */
const sliceBytes = 1 << 20;

/** Values are not copied: neither those that go in nor those that come out may be modified. They stay valid. */
export class RowTree {
  readonly store: ChunkStore;
  /** The page collector sets this, to learn which pages are written and replaced. */
  observer: TreeObserver | undefined;
  readonly #cache: PageCache;
  readonly #pageBytes: number;
  #maxChangedBytes: number;
  #root: Child | undefined;
  #changes = 0;
  /** An estimate of the size of all changed pages, which `spill` corrects. */
  #changedBytes = 0;
  /** The way to the leaf that `#find` returned: each branch, and the index of the child taken. */
  readonly #path: Branch[] = [];
  readonly #turns: number[] = [];

  constructor(store: ChunkStore = new MemoryChunkStore(), options: RowTreeOptions = {}) {
    this.store = store;
    this.#cache = new PageCache(options.cacheBytes ?? smallBuffers.cacheBytes);
    this.#pageBytes = options.pageBytes ?? defaultPageBytes;
    this.#maxChangedBytes = options.changedBytes ?? smallBuffers.changedBytes;
  }

  /** Sets new limits. Changed pages beyond them stay until the next spill. */
  resize({ cacheBytes, changedBytes }: PageBuffers): void {
    this.#cache.resize(cacheBytes);
    this.#maxChangedBytes = changedBytes;
  }

  /** The root as it is now, without sealing. Only for reading, until the next change. */
  get top(): Child | undefined {
    return this.#root;
  }

  /** Grows whenever a row may have changed, and with each seal. So a cache of rows keeps none beyond a checkpoint. */
  get version(): number {
    return this.#changes;
  }

  /** True if a seal might now have to write more than a slice. */
  get isSealSlow(): boolean {
    return this.#changedBytes > sliceBytes;
  }

  get(key: string): RowValue | undefined {
    if (this.#root === undefined) return undefined;
    let page = this.#read(this.#root);
    while (!isLeaf(page)) page = this.#read(page.children[childIndex(page, key)] as Child);
    const index = countBelow(page, key);
    return page.keys[index] === key ? valueAt(page, index) : undefined;
  }

  /** Returns the first row whose key is `key` or greater. */
  ceiling(key: string): Row | undefined {
    if (this.#root === undefined) return undefined;
    let page = this.#read(this.#root);
    let next: Child | undefined;
    while (!isLeaf(page)) {
      const index = childIndex(page, key);
      next = page.children[index + 1] ?? next;
      page = this.#read(page.children[index] as Child);
    }
    const index = countBelow(page, key);
    if (index < page.keys.length) return [page.keys[index] as string, valueAt(page, index)];
    return next === undefined ? undefined : this.#edge(next, 0);
  }

  /** Returns the last row whose key is less than `key`. */
  lower(key: string): Row | undefined {
    if (this.#root === undefined) return undefined;
    let page = this.#read(this.#root);
    let before: Child | undefined;
    while (!isLeaf(page)) {
      const index = countBelow(page, key);
      if (index > 0) before = page.children[index - 1];
      page = this.#read(page.children[index] as Child);
    }
    const index = countBelow(page, key) - 1;
    if (index >= 0) return [page.keys[index] as string, valueAt(page, index)];
    return before === undefined ? undefined : this.#edge(before, -1);
  }

  /** Returns the previous value. */
  put(key: string, value: RowValue): RowValue | undefined {
    if (key.length > maxKeyLength)
      throw new RangeError(`A row's key has ${key.length} characters, over ${maxKeyLength}.`);
    this.#root ??= newLeaf([], [], new Uint8Array(0));
    const leaf = this.#find(this.#root, key);
    const index = countBelow(leaf, key);
    const previous = leaf.keys[index] === key ? valueAt(leaf, index) : undefined;
    this.#changePath(leaf);
    this.#changedBytes += key.length + value.length;
    if (previous === undefined) insertRow(leaf, index, key, value);
    else replaceValue(leaf, index, value);
    if (previous !== undefined && value.length < previous.length) this.#rebalance(leaf, -1, true);
    else if (mustSplit(leaf, this.#pageBytes)) this.#rebalance(leaf, previous === undefined ? index : -1, false);
    return previous;
  }

  /** Returns the previous value. */
  delete(key: string): RowValue | undefined {
    if (this.#root === undefined) return undefined;
    const leaf = this.#find(this.#root, key);
    const index = countBelow(leaf, key);
    if (leaf.keys[index] !== key) return undefined;
    const previous = valueAt(leaf, index);
    this.#changePath(leaf);
    removeRow(leaf, index);
    this.#rebalance(leaf, -1, true);
    return previous;
  }

  /** Writes the changed pages to the store. Returns the root's hash, or undefined if there are no rows. */
  seal(): Hash | undefined {
    const root = this.#root === undefined ? undefined : (this.#write(this.#root, Infinity, false) as Hash);
    this.#root = root;
    this.#changes++;
    this.#changedBytes = 0;
    this.observer?.onSealed(root);
    return root;
  }

  /**
   * If too many pages have changed, writes a slice of those that changed longest ago, and returns true. Call it after
   * each batch of changes, until it returns false. It allows one slice for each batch until the next seal, so the work
   * of a seal is spread over the batches before it.
   */
  spill(batchesToSeal = Infinity): boolean {
    const allowedBytes = Math.min(this.#maxChangedBytes, batchesToSeal * sliceBytes);
    if (this.#changedBytes <= allowedBytes || typeof this.#root !== 'object') return false;
    const pages = [this.#root];
    for (const page of pages) for (const child of page.children ?? []) if (typeof child !== 'string') pages.push(child);
    this.#changedBytes = pages.reduce((sum, page) => sum + costOf(page), 0);
    // Going below the limit keeps the next batch from counting all pages again.
    const keptBytes = Math.max(allowedBytes * 0.75, this.#changedBytes - sliceBytes);
    let until: number | undefined;
    for (const page of pages.sort((a, b) => a.touched - b.touched)) {
      if (this.#changedBytes <= keptBytes) break;
      this.#changedBytes -= costOf(page);
      until = page.touched;
    }
    if (until === undefined) return false;
    this.#root = this.#write(this.#root, until, true);
    this.observer?.onSpilled();
    return true;
  }

  /** Drops all changes, and continues from this root. Reads nothing yet. */
  open(root: Hash | undefined): void {
    this.#root = root;
    this.#changes++;
    this.#changedBytes = 0;
    this.observer?.onOpened(root);
  }

  readonly #readStored = (hash: Hash): Page => readPage(this.store, hash);

  #read(child: Child): Page {
    return typeof child === 'string' ? this.#cache.load(child, this.#readStored) : child;
  }

  /** Returns the first row under `child`, or the last. */
  #edge(child: Child, end: 0 | -1): Row {
    let page = this.#read(child);
    while (!isLeaf(page)) page = this.#read(page.children.at(end) as Child);
    const index = end === 0 ? 0 : page.keys.length - 1;
    return [page.keys[index] as string, valueAt(page, index)];
  }

  #find(root: Child, key: string): Leaf {
    let page = this.#read(root);
    if (this.#path.length > page.level) this.#path.length = page.level;
    for (let depth = 0; !isLeaf(page); depth++) {
      const index = childIndex(page, key);
      this.#path[depth] = page;
      this.#turns[depth] = index;
      page = this.#read(page.children[index] as Child);
    }
    return page;
  }

  /** Returns `page`, which `child` is or names, ready to be changed in place. */
  #change<P extends Page>(child: Child, page: P): P {
    if (typeof child === 'string') {
      this.#cache.delete(child);
      this.observer?.onReplaced(child);
      this.#changedBytes += costOf(page);
    }
    page.touched = this.#changes;
    return page;
  }

  #changePath(leaf: Leaf): void {
    this.#changes++;
    const path = this.#path;
    this.#root = this.#change(this.#root as Child, path[0] ?? leaf);
    for (let depth = 0; depth < path.length; depth++) {
      const { children } = path[depth] as Branch;
      const index = this.#turns[depth] as number;
      children[index] = this.#change(
        children[index] as Child,
        depth + 1 < path.length ? (path[depth + 1] as Page) : leaf,
      );
    }
  }

  /** Splits and merges along the path, from the leaf up. `inserted` is the index of the leaf's new key, or -1. */
  #rebalance(leaf: Leaf, inserted: number, shrunk: boolean): void {
    let page: Page = leaf;
    let added = inserted;
    for (let depth = this.#path.length - 1; depth >= 0; depth--) {
      const parent = this.#path[depth] as Branch;
      const index = this.#turns[depth] as number;
      if (mustSplit(page, this.#pageBytes)) {
        const pieces = this.#split(parent, index, added);
        added = shrunk ? -1 : index + pieces - 2;
      } else if (!shrunk || !this.#merge(parent, index)) return;
      page = parent;
    }
    if (page.keys.length === 0) this.#root = page.children?.[0];
    for (; mustSplit(page, this.#pageBytes); added = -1) {
      const root = newBranch(page.level + 1, [], [page]);
      this.#root = this.#change(root, root);
      this.#split(root, 0, added);
      page = root;
    }
  }

  /** Splits a changed child until all pieces fit. Returns their number. */
  #split(parent: Branch, index: number, added: number): number {
    const page = parent.children[index] as Page;
    if (!mustSplit(page, this.#pageBytes)) return 1;
    insertChild(parent, index, ...split(page, added));
    this.#changedBytes += pageOverhead;
    return this.#split(parent, index + 1, -1) + this.#split(parent, index, -1);
  }

  /** Drops a changed child that is empty, or merges a sparse one with a neighbour. Returns false if it stays. */
  #merge(parent: Branch, index: number): boolean {
    const page = parent.children[index] as Page;
    const keyless = page.keys.length === 0;
    if (keyless && isLeaf(page)) {
      removeChild(parent, index);
      return true;
    }
    if (!keyless && !isSparse(page, this.#pageBytes)) return false;
    for (const other of [index - 1, index + 1]) {
      const child = parent.children[other];
      if (child === undefined) continue;
      const neighbour = this.#read(child);
      if (!keyless && !fitTogether(page, neighbour, this.#pageBytes)) continue;
      parent.children[other] = this.#change(child, neighbour);
      const first = Math.min(index, other);
      const [left, right] = other < index ? [neighbour, page] : [page, neighbour];
      merge(left, removeChild(parent, first + 1), right);
      this.#split(parent, first, -1);
      return true;
    }
    return false;
  }

  /** Writes the pages under `child` that have not changed after `until`, children first. */
  #write(child: Child, until: number, isSpill: boolean): Child {
    if (typeof child === 'string') return child;
    const { children } = child;
    const all = child.touched <= until;
    if (children !== undefined) {
      for (let i = 0; i < children.length; i++)
        children[i] = this.#write(children[i] as Child, all ? Infinity : until, isSpill);
    }
    if (!all) return child;
    const bytes = encodePage(child);
    const hash = hashOf(bytes);
    this.observer?.onWriting(hash, isSpill);
    this.store.put(hash, bytes);
    this.#cache.add(hash, child);
    return hash;
  }
}
