/**
 * Divides a reducer's space among nodes. Open items are charged to the nodes that wrote them, and no node gets more
 * than half. Ended items are kept while there is space. Then the node with the most ended bytes loses its oldest item.
 */
import { type Compare, Sorted } from '../../../base/collections/sorted.ts';

interface Kept<Ended> {
  readonly items: Sorted<Ended>;
  bytes: number;
}

export class Room<Ended = never> {
  readonly #open = new Map<string, number>();
  readonly #ended = new Map<string, Kept<Ended>>();
  readonly #byAge: Compare<Ended>;
  #openBytes = 0;
  #bytes = 0;

  /** `byAge` orders ended items, oldest first. */
  constructor(byAge: Compare<Ended> = () => 0) {
    this.#byAge = byAge;
  }

  /** The total size of open and ended items. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns true if a node may add `more` open bytes. `most` is the limit for all nodes; one node may use half. */
  admits(node: string, more: number, most: number): boolean {
    return this.#openBytes + more <= most && (this.#open.get(node) ?? 0) + more <= most / 2;
  }

  charge(node: string, bytes: number): void {
    this.#openBytes += bytes;
    this.#bytes += bytes;
    const now = (this.#open.get(node) ?? 0) + bytes;
    if (now === 0) this.#open.delete(node);
    else this.#open.set(node, now);
  }

  /** Keeps an ended item, charged to the node that created it. */
  keep(ended: Ended, node: string, bytes: number): void {
    const kept = this.#ended.get(node) ?? { items: new Sorted(this.#byAge), bytes: 0 };
    this.#ended.set(node, kept);
    kept.items.add(ended);
    kept.bytes += bytes;
    this.#bytes += bytes;
  }

  /** The reverse of `keep`. */
  release(ended: Ended, node: string, bytes: number): void {
    const kept = this.#ended.get(node);
    if (kept === undefined) return;
    kept.items.delete(ended);
    kept.bytes -= bytes;
    this.#bytes -= bytes;
    if (kept.items.first === undefined) this.#ended.delete(node);
  }

  /** Yields the ended items to evict so that `more` bytes fit within `most`. Release each before taking the next. */
  *inTheWay(more: number, most: number): Generator<Ended, void> {
    while (this.#bytes + more > most) {
      const oldest = this.oldest;
      if (oldest === undefined) return;
      yield oldest;
    }
  }

  /** The ended item to evict next. */
  get oldest(): Ended | undefined {
    let most: { readonly node: string; readonly kept: Kept<Ended> } | undefined;
    for (const [node, kept] of this.#ended) {
      const order = most === undefined ? 1 : kept.bytes - most.kept.bytes || (node < most.node ? 1 : -1);
      if (order > 0) most = { node, kept };
    }
    return most?.kept.items.first;
  }

  clear(): void {
    this.#open.clear();
    this.#ended.clear();
    this.#openBytes = 0;
    this.#bytes = 0;
  }
}
