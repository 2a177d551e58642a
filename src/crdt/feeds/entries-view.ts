/**
 * The merged view of a store in which every node writes its own entry under the same key, such as contributions to
 * a variable, counts of a breaker, or demands on a limit. It maps key → author → value, and omits hidden authors.
 *
 * Intuition: each author writes only its own entry, so there are no conflicts. The owner of the store combines the
 * entries of a key with a pure function, so their order of arrival does not matter.
 *
 * Invariants:
 * - `of(key)` holds exactly the entries of visible authors, and no undefined value;
 * - each call that changes `of(key)` or `hiddenOf(key)` notifies the listener once, after all its changes are applied.
 */
import { SetMap } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import type { FeedChange } from './feeds.ts';

/** One author's entry under a key became `value`, or was deleted (`value` undefined). */
export type EntryWrite = Pick<FeedChange, 'author' | 'key' | 'value'>;

const none: ReadonlyMap<NodeId, Value> = new Map();

export class EntriesView {
  /** Key → author → value, of visible authors. */
  readonly #visible = new Map<string, Map<NodeId, Value>>();
  /** Author → its keys in `#visible`. */
  readonly #keysOf = new SetMap<NodeId, string>();
  /** Author → key → value, of hidden authors. */
  readonly #hidden = new Map<NodeId, Map<string, Value>>();
  readonly #onKeys: (keys: ReadonlySet<string>) => void;

  /** `onKeys` is called with the keys that changed. */
  constructor(onKeys: (keys: ReadonlySet<string>) => void) {
    this.#onKeys = onKeys;
  }

  /** Returns the entries under a key, by author. The map is live: read it immediately, and do not modify it. */
  of(key: string): ReadonlyMap<NodeId, Value> {
    return this.#visible.get(key) ?? none;
  }

  /** Returns the keys that have at least one visible entry. */
  keys(): Iterable<string> {
    return this.#visible.keys();
  }

  /** Returns whether the author has an entry under the key, visible or not. */
  has(author: NodeId, key: string): boolean {
    return (this.#hidden.get(author) ?? this.#keysOf.get(author))?.has(key) === true;
  }

  apply(writes: readonly EntryWrite[]): void {
    const changed = new Set<string>();
    for (const { author, key, value } of writes) {
      const hidden = this.#hidden.get(author);
      if (hidden === undefined) {
        if (this.#write(author, key, value)) changed.add(key);
        continue;
      }
      if (value === undefined) hidden.delete(key);
      else hidden.set(key, value);
      changed.add(key);
    }
    if (changed.size > 0) this.#onKeys(changed);
  }

  /** Hides all the author's entries, including future ones, until `show` is called. */
  hide(author: NodeId): void {
    if (this.#hidden.has(author)) return;
    const kept = new Map<string, Value>();
    this.#hidden.set(author, kept);
    for (const key of this.#keysOf.get(author) ?? []) kept.set(key, this.#visible.get(key)?.get(author));
    for (const key of kept.keys()) this.#write(author, key, undefined);
    if (kept.size > 0) this.#onKeys(new Set(kept.keys()));
  }

  show(author: NodeId): void {
    const kept = this.#hidden.get(author);
    if (kept === undefined) return;
    this.#hidden.delete(author);
    for (const [key, value] of kept) this.#write(author, key, value);
    if (kept.size > 0) this.#onKeys(new Set(kept.keys()));
  }

  /** Yields the entries of hidden authors under a key. */
  *hiddenOf(key: string): Iterable<readonly [author: NodeId, value: Value]> {
    for (const [author, entries] of this.#hidden) {
      const value = entries.get(key);
      if (value !== undefined) yield [author, value];
    }
  }

  /** Yields the key of each entry of a hidden author. A key may be repeated. */
  *hiddenKeys(): Iterable<string> {
    for (const entries of this.#hidden.values()) yield* entries.keys();
  }

  isHidden(author: NodeId): boolean {
    return this.#hidden.has(author);
  }

  /** Removes all of an author's entries, and its hidden status. */
  forget(author: NodeId): void {
    const keys = new Set((this.#hidden.get(author) ?? this.#keysOf.get(author))?.keys());
    this.#hidden.delete(author);
    for (const key of keys) this.#write(author, key, undefined);
    if (keys.size > 0) this.#onKeys(keys);
  }

  #write(author: NodeId, key: string, value: Value): boolean {
    if (value === undefined) {
      const entries = this.#visible.get(key);
      if (entries === undefined || !entries.delete(author)) return false;
      if (entries.size === 0) this.#visible.delete(key);
      this.#keysOf.remove(author, key);
      return true;
    }
    this.#visible.getOrInsertComputed(key, () => new Map()).set(author, value);
    this.#keysOf.add(author, key);
    return true;
  }
}
