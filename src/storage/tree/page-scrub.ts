/**
 * Goes through a store of pages in small steps, for ever. A round first sweeps all names, to find pages that nothing has.
 * Then it walks the live tree by key, to find pages that are missing or damaged before a command needs them.
 */
import type { Hash } from '../chunk-store.ts';
import { type Child, childIndex, defaultPageBytes, isLeaf, type Page } from './page.ts';
import type { RowTree } from './row-tree.ts';
import { checkedPage, type PagePosition, positionOf, readPage, readPageBytes } from './stored-pages.ts';

const pagesPerStep = 16;
/** Where much of a store is garbage, the sweep must outrun the writes. */
const maxStepsAtOnce = 6;
const hurriedMs = 50;
const usualMs = 1000;
/** An hour between rounds, in parts, so that `hurry` is noticed. */
const restMs = 60_000;
const rests = 60;
const maxSuspects = 1024;

type Stage =
  | { readonly kind: 'sweep'; readonly after: string }
  | { readonly kind: 'walk'; readonly from: string }
  | { readonly kind: 'rest'; readonly left: number };

/** Returns true if it has deleted the page. */
type DeleteIfUnused = (position: PagePosition) => boolean;

export class PageScrub {
  readonly #tree: RowTree;
  #stage: Stage = { kind: 'rest', left: 0 };
  /** Pages may have been left behind since this round began. */
  #isDue = true;
  #isHurried = false;
  /** A damaged page does not say where it belongs. If the walk that follows meets no damage, it belongs nowhere. */
  #suspects: Hash[] = [];

  constructor(tree: RowTree) {
    this.#tree = tree;
  }

  /** Asks for a whole sweep soon. */
  hurry(): void {
    this.#isDue = true;
  }

  /** Calls `deleteIfUnused` for the sound pages that it sweeps. Returns the milliseconds until the next step. */
  step(deleteIfUnused: DeleteIfUnused): number {
    const stage = this.#stage;
    if (stage.kind === 'sweep') {
      for (let steps = 1; this.#stage.kind === 'sweep' && this.#sweep(this.#stage.after, deleteIfUnused); steps++) {
        if (steps === maxStepsAtOnce) return 0;
      }
    } else if (stage.kind === 'walk') this.#walk(stage.from);
    else if (stage.left > 0 && !this.#isDue) {
      this.#stage = { kind: 'rest', left: stage.left - 1 };
      return restMs;
    } else {
      this.#stage = { kind: 'sweep', after: '' };
      this.#isHurried = this.#isDue;
      this.#isDue = false;
    }
    return this.#isHurried || this.#isDue || this.#suspects.length > 0 ? hurriedMs : usualMs;
  }

  /** Walks the live tree at once, and yields about the bytes that each step has read. Throws at a damaged page. */
  *check(): Generator<number, void> {
    for (let from: string | undefined = ''; from !== undefined; yield pagesPerStep * defaultPageBytes) {
      const { top } = this.#tree;
      from = top === undefined ? undefined : this.#checkLeaves(top, from);
    }
  }

  /** Returns true if it found much garbage. */
  #sweep(after: string, deleteIfUnused: DeleteIfUnused): boolean {
    let deleted = 0;
    const { store } = this.#tree;
    const names = store.names(after, pagesPerStep);
    for (const name of names.filter((one) => /^[0-9a-f]{64}$/.test(one))) {
      const page = checkedPage(name, store.get(name));
      if (page !== undefined) deleted += Number(deleteIfUnused(positionOf(name, page)));
      else if (this.#suspects.length < maxSuspects) this.#suspects.push(name);
    }
    const last = names[pagesPerStep - 1];
    this.#stage = last === undefined ? { kind: 'walk', from: '' } : { kind: 'sweep', after: last };
    if (last === undefined) this.#isHurried = false;
    return deleted >= pagesPerStep / 4;
  }

  #walk(from: string): void {
    const { store, top } = this.#tree;
    const next = top === undefined ? undefined : this.#checkLeaves(top, from);
    if (next !== undefined) {
      this.#stage = { kind: 'walk', from: next };
      return;
    }
    // A repair may have written it again meanwhile.
    for (const hash of this.#suspects) if (checkedPage(hash, store.get(hash)) === undefined) store.delete(hash);
    this.#suspects = [];
    this.#stage = { kind: 'rest', left: rests };
  }

  /** Checks some leaves from this key on, and the way to them. Returns the key where the next leaf begins. */
  #checkLeaves(top: Child, from: string): string | undefined {
    const { store } = this.#tree;
    const read = (child: Child): Page => (typeof child === 'string' ? readPage(store, child) : child);
    let next: string | undefined;
    let page = read(top);
    while (!isLeaf(page)) {
      const index = childIndex(page, from);
      if (page.level === 1) {
        const leaves = page.children.slice(index, index + pagesPerStep);
        for (const leaf of leaves) if (typeof leaf === 'string') readPageBytes(store, leaf);
        return page.keys[index + pagesPerStep - 1] ?? next;
      }
      next = page.keys[index] ?? next;
      page = read(page.children[index] as Child);
    }
    return undefined;
  }
}
