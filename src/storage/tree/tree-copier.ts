/**
 * Copies a tree into a store, from sources that need not be trusted: it descends from the root's hash, and asks for the
 * pages that are missing. It has no clock and no network.
 *
 * A stored branch says nothing about its children, because a copy or a collection may have been interrupted. So a subtree
 * is skipped only if it belongs to a root that is known to be whole, or if this copier has finished it. All other stored
 * branches are walked. That needs no record on disk, and so a crash cannot leave a wrong one. Nothing may be deleted from
 * the store during a copy.
 */
import { type ChunkStore, type Hash, hashOf } from '../chunk-store.ts';
import { decodePage, isLeaf, type Page } from './page.ts';
import { PageCache } from './page-cache.ts';
import { checkedPage, holds, type PagePosition } from './stored-pages.ts';

export interface CopyOptions {
  /** Roots that are whole in the store. */
  readonly whole?: readonly (Hash | undefined)[];
  /** Repairs the store: trusts no stored page without reading it, whatever `whole` says. */
  readonly verify?: boolean;
}

interface Task extends PagePosition {
  readonly parent: Task | undefined;
  /** How many of its children are not finished. */
  open: number;
  /** The store has been searched for it. */
  isMissing: boolean;
}

/** A root's level is unknown until it is read. */
const rootLevel = 255;
/** Each branch that arrives adds all its children to the tasks, so this bounds the memory. */
const maxAskedBranches = 64;
/** Enough for a few hundred gigabytes. A branch that is forgotten is only walked again. */
const maxFinished = 200_000;
/** What one call of `wanted` may do. Looking for a page counts 1. */
const workPerCall = 512;
const workPerRead = 12;

export class TreeCopier {
  readonly copied = { pages: 0, bytes: 0 };
  readonly #store: ChunkStore;
  readonly #whole: readonly (Hash | undefined)[];
  readonly #verify: boolean;
  readonly #wholeBranches = new PageCache(1 << 20);
  readonly #finished = new Set<Hash>();
  /** Pages that were handed out. The task is undefined if only an earlier root needed it. */
  readonly #asked = new Map<Hash, Task | undefined>();
  #askedBranches = 0;
  /** A stack for each level. The lowest goes first, so that few branches are open. */
  #tasks: Task[][] = [];
  #root: Hash | undefined;
  #done = true;
  #work = 0;

  constructor(store: ChunkStore, options: CopyOptions = {}) {
    this.#store = store;
    this.#verify = options.verify ?? false;
    this.#whole = this.#verify ? [] : (options.whole ?? []);
  }

  /** All pages of the root are in the store, though perhaps not yet on its disk. */
  get done(): boolean {
    return this.#done;
  }

  /** `wanted` can go on without any answer. */
  get isBusy(): boolean {
    return this.#next() !== undefined;
  }

  /** Starts, or moves on to another root. What was copied or asked for stays useful. */
  aim(root: Hash | undefined): void {
    if (root === this.#root) return;
    this.#root = root;
    this.#tasks = [];
    this.#askedBranches = 0;
    for (const hash of this.#asked.keys()) this.#asked.set(hash, undefined);
    this.#done = root === undefined;
    if (root !== undefined) this.#add(root, rootLevel, '', undefined);
  }

  /** Returns up to `limit` missing pages, after a few milliseconds at most. Answer each of them with `accept`. */
  wanted(limit: number): Hash[] {
    const wanted: Hash[] = [];
    for (this.#work = 0; this.#work < workPerCall && wanted.length < limit; this.#work++) {
      const task = this.#next()?.pop();
      if (task === undefined) break;
      if (!task.isMissing && this.#findStored(task)) continue;
      task.isMissing = true;
      if (!this.#asked.has(task.hash)) wanted.push(task.hash);
      // No tree has a page twice. If a root did, it would never be done.
      else if (this.#asked.get(task.hash) !== undefined) throw new Error(`Page ${task.hash} is in its tree twice.`);
      this.#asked.set(task.hash, task);
      if (task.level > 0) this.#askedBranches++;
    }
    return wanted;
  }

  /** Stores a page. Returns false if it was not asked for, or if these are not its bytes: then it is wanted again. */
  accept(hash: Hash, bytes: Uint8Array | undefined): boolean {
    const task = this.#asked.get(hash);
    if (!this.#asked.delete(hash)) return false;
    if (task !== undefined && task.level > 0) this.#askedBranches--;
    const isRight = bytes !== undefined && hashOf(bytes) === hash;
    // The hash vouches for a leaf, so only branches are decoded.
    const page = isRight && task !== undefined && task.level > 0 ? decodePage(bytes) : undefined;
    if (!isRight || (task !== undefined && task.level > 0 && page === undefined)) {
      if (task !== undefined) this.#push(task);
      return false;
    }
    this.#store.put(hash, bytes);
    this.copied.pages++;
    this.copied.bytes += bytes.length;
    if (task !== undefined) this.#descend(task, page);
    return true;
  }

  #next(): Task[] | undefined {
    const level = this.#tasks.findIndex((stack) => stack !== undefined && stack.length > 0);
    return level < 0 || (level > 0 && this.#askedBranches >= maxAskedBranches) ? undefined : this.#tasks[level];
  }

  #add(hash: Hash, level: number, key: string, parent: Task | undefined): void {
    this.#push({ hash, level, key, parent, open: 0, isMissing: false });
  }

  #push(task: Task): void {
    const index = task.level === rootLevel ? 1 : task.level;
    this.#tasks[index] ??= [];
    this.#tasks[index].push(task);
  }

  /** Goes on with the stored page, if there is one. */
  #findStored(task: Task): boolean {
    const { hash } = task;
    if (task.level === 0 ? this.#hasLeaf(hash) : this.#finished.has(hash) || this.#isInWhole(task)) {
      this.#finish(task);
      return true;
    }
    const page = task.level === 0 ? undefined : this.#read(hash);
    if (page !== undefined) this.#descend(task, page);
    return page !== undefined;
  }

  #hasLeaf(hash: Hash): boolean {
    if (!this.#verify) return this.#store.has(hash);
    this.#work += workPerRead;
    const bytes = this.#store.get(hash);
    return bytes !== undefined && hashOf(bytes) === hash;
  }

  #read(hash: Hash): Page | undefined {
    const bytes = this.#store.get(hash);
    if (bytes !== undefined) this.#work += workPerRead;
    return checkedPage(hash, bytes);
  }

  #isInWhole(position: PagePosition): boolean {
    return this.#whole.some((root) =>
      holds(root, position, (hash) => this.#wholeBranches.load(hash, () => this.#read(hash))),
    );
  }

  #descend(task: Task, page: Page | undefined): void {
    if (page === undefined || isLeaf(page)) {
      this.#finish(task);
      return;
    }
    task.open = page.children.length;
    for (let i = task.open - 1; i >= 0; i--) {
      this.#add(page.children[i] as Hash, page.level - 1, page.keys[i - 1] ?? task.key, task);
    }
  }

  #finish(task: Task): void {
    const { parent } = task;
    if (parent === undefined) this.#done = true;
    else if (--parent.open === 0) {
      if (this.#finished.size >= maxFinished) this.#finished.clear();
      this.#finished.add(parent.hash);
      this.#finish(parent);
    }
  }
}
