/** Decoded pages by hash, within a limit of memory. */
import type { Hash } from '../chunk-store.ts';
import { isLeaf, type Page } from './page.ts';

/** Estimates the memory of a decoded page. */
function weightOf(page: Page): number {
  return 400 + 48 * page.keys.length + page.size + (isLeaf(page) ? page.bytes.length : 64 * page.children.length);
}

/** Two generations come close to "least recently used", and a hit in the young one costs a single lookup. */
export class PageCache {
  #maxBytes: number;
  /** The present limit. Only misses raise it, so pages that are written and never read again take no more memory. */
  #allowedBytes: number;
  #young = new Map<Hash, Page>();
  #old = new Map<Hash, Page>();
  #youngBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#allowedBytes = maxBytes;
  }

  /** Shrinks the cache at once, or lets it grow. */
  resize(maxBytes: number): void {
    this.#maxBytes = maxBytes;
    if (this.#allowedBytes <= maxBytes) return;
    this.#allowedBytes = maxBytes;
    this.#old.clear();
    this.#young.clear();
    this.#youngBytes = 0;
  }

  get(hash: Hash): Page | undefined {
    const young = this.#young.get(hash);
    if (young !== undefined) return young;
    const old = this.#old.get(hash);
    if (old === undefined) return undefined;
    this.#old.delete(hash);
    this.add(hash, old);
    return old;
  }

  /** Returns the cached page, or else reads and caches it. */
  load<P extends Page | undefined>(hash: Hash, read: (hash: Hash) => P): Page | P {
    const cached = this.get(hash);
    if (cached !== undefined) return cached;
    const page = read(hash);
    if (page === undefined) return page;
    // The page needs room in both generations.
    this.#allowedBytes = Math.min(this.#allowedBytes + 2 * weightOf(page), this.#maxBytes);
    this.add(hash, page);
    return page;
  }

  add(hash: Hash, page: Page): void {
    this.delete(hash);
    if (this.#youngBytes > this.#allowedBytes / 2) {
      this.#old = this.#young;
      this.#young = new Map();
      this.#youngBytes = 0;
    }
    this.#young.set(hash, page);
    this.#youngBytes += weightOf(page);
  }

  /** Call it before the page changes. */
  delete(hash: Hash): void {
    const young = this.#young.get(hash);
    if (young !== undefined) this.#youngBytes -= weightOf(young);
    this.#young.delete(hash);
    this.#old.delete(hash);
  }
}
