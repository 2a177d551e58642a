/** Returns a negative number if `a` comes before `b`, and 0 for the same item. */
export type Compare<T> = (a: T, b: T) => number;

/** Compares by UTF-16 code units, which does not depend on the locale. */
export const byText: Compare<string> = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** Compares map entries by key. */
export const byKey = ([a]: readonly [string, ...unknown[]], [b]: readonly [string, ...unknown[]]): number =>
  byText(a, b);

/** The most items that an insertion or deletion moves. In a single array of 50,000, each change took 0.1 ms. */
const maxBlock = 512;

/** A sorted set. */
export class Sorted<T> {
  readonly #compare: Compare<T>;
  /** No block is empty. */
  readonly #blocks: T[][] = [];

  /** Takes distinct items in any order. */
  constructor(compare: Compare<T>, items: readonly T[] = []) {
    this.#compare = compare;
    const all = items.toSorted(compare);
    while (all.length > 0) this.#blocks.push(all.splice(-maxBlock));
    this.#blocks.reverse();
  }

  get first(): T | undefined {
    return this.#blocks[0]?.[0];
  }

  add(item: T): void {
    const { index, block, at } = this.#placeOf(item);
    if (this.#isAt(block, at, item)) return;
    block.splice(at, 0, item);
    this.#blocks[index] = block;
    if (block.length > maxBlock) this.#blocks.splice(index + 1, 0, block.splice(maxBlock / 2));
  }

  delete(item: T): void {
    const { index, block, at } = this.#placeOf(item);
    if (!this.#isAt(block, at, item)) return;
    block.splice(at, 1);
    if (block.length === 0) this.#blocks.splice(index, 1);
  }

  all(): T[] {
    return this.#blocks.flat();
  }

  /** Yields, in order, the items that are at least `start` and greater than `after`. */
  *from(start: T, after: T | undefined): Generator<T> {
    const first = after === undefined || this.#compare(after, start) < 0 ? start : after;
    const { index, at } = this.#placeOf(first);
    for (const [n, block] of this.#blocks.slice(index).entries()) {
      for (const item of n === 0 ? block.slice(at) : block) {
        if (after === undefined || this.#compare(item, after) !== 0) yield item;
      }
    }
  }

  #isAt(block: readonly T[], at: number, item: T): boolean {
    return at < block.length && this.#compare(block[at] as T, item) === 0;
  }

  /** Returns the position of the first element that is at least `item`, or else the end of the last block. */
  #placeOf(item: T): { readonly index: number; readonly block: T[]; readonly at: number } {
    const isBelow = (other: T | undefined): boolean => this.#compare(other as T, item) < 0;
    const index = partitionPoint(this.#blocks.length - 1, (n) => isBelow(this.#blocks[n]?.at(-1)));
    const block = this.#blocks[index] ?? [];
    return { index, block, at: partitionPoint(block.length, (n) => isBelow(block[n])) };
  }
}

/** Counts the numbers below `most` for which `isLow` is true, by binary search. They must form a prefix. */
export function partitionPoint(most: number, isLow: (n: number) => boolean): number {
  let [low, high] = [0, most];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isLow(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
