/**
 * The storage shared by variables, breakers, limits and monitors. Each node writes its own entry under a key, and reads
 * the entries of all live nodes under that key. Reads are local and synchronous. The two implementations behave alike:
 * `LocalEntries` for one process, and `FeedEntries` for the signed feeds of a cluster.
 *
 * Entries of other nodes are untrusted. Only their size is bounded (32 KiB); `shared-fold.ts` checks their shape.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { Emitter } from '../../base/runtime/emitter.ts';
import type { Value } from '../../base/value.ts';
import { EntriesView } from '../../crdt/feeds/entries-view.ts';
import type { EntryKey } from './entry-keys.ts';

/** Which nodes share state: only this node (nothing is sent), the nodes of its zone, or all nodes. */
export type Scope = 'node' | 'zone' | 'cluster';

/** Called after each change to the result of `of(key)`. Exceptions are reported, not propagated. */
export type EntriesListener = (key: string) => void;

/**
 * - `live`: alive or suspect.
 * - `silent`: not responding; it may be partitioned rather than dead.
 * - `gone`: left, was removed, or its process has exited (its host refuses connections).
 * - `unknown`: never seen, or forgotten.
 */
export type Liveness = 'live' | 'silent' | 'gone' | 'unknown';

export type Screen = (author: NodeId, key: string, value: Value) => boolean;

export interface SharedEntries {
  readonly self: NodeId;
  /**
   * Writes this node's entry. Local listeners are notified before the call returns. Replication starts immediately
   * after an idle period, and is otherwise coalesced for up to 5 ms. Writing an unchanged value does nothing.
   * Throws `LIMIT_EXCEEDED`, `PAYLOAD_TOO_LARGE` or `UNSUPPORTED_VALUE` without writing.
   */
  set(key: EntryKey, value: Value): void;
  delete(key: string): void;
  /**
   * A node that catches up sees an author's earlier values for a moment, in order. After this call it sees none from
   * before it. It sends all of this node's entries again, so use it only for rare changes.
   */
  dropHistory(): void;
  own(key: string): Value;
  /** About how many more bytes of entries this node can write. */
  readonly roomBytes: number;
  /** Returns the entries of this node and of all live nodes. The result is valid only until the next change. */
  of(key: string): ReadonlyMap<NodeId, Value>;
  /** Returns the keys under which this node or another live node has an entry. */
  keys(): Iterable<string>;
  /** Returns the last entries of nodes that are not live. They are kept for an hour (ten minutes if the node left). */
  hiddenOf(key: string): Iterable<readonly [node: NodeId, value: Value]>;
  /** Returns the keys that have hidden entries, possibly with duplicates. */
  hiddenKeys(): Iterable<string>;
  /** Subscribes to changes of one key. Returns a function that unsubscribes. */
  onKey(key: string, listener: EntriesListener): () => void;
  onAnyKey(listener: EntriesListener): () => void;
  /** Hides the entries that `admits` refuses, from now on. Call it again when its answers may have changed. */
  screen(admits: Screen): void;
  /** Returns the live (alive or suspect) nodes, including this one. */
  nodes(): readonly NodeId[];
  /** Subscribes to changes of `nodes` or of a node's zone. */
  onNodes(listener: () => void): () => void;
  /** Returns the display name of a node, as `Membership.nameOf` does. */
  nameOf(node: NodeId): string;
  zoneOf(node: NodeId): string | undefined;
  livenessOf(node: NodeId): Liveness;
  /** The number of malformed entries received since the start. */
  readonly malformed: number;
  countMalformed(): void;
}

/** The base of both implementations: a view with listeners per key. */
export abstract class ViewedEntries extends EntriesView {
  readonly #changes: Emitter<Record<string, string>>;
  readonly #anyChange: Emitter<{ change: string }>;
  #malformed = 0;

  constructor(onError: (error: unknown, where: string) => void) {
    super((keys) => {
      for (const key of keys) {
        this.#anyChange.emit('change', key);
        this.#changes.emit(key, key);
      }
    });
    this.#anyChange = new Emitter((error) => onError(error, 'shared entries'));
    this.#changes = new Emitter((error, key) => onError(error, `shared entry '${key}'`));
  }

  get roomBytes(): number {
    return Number.POSITIVE_INFINITY;
  }

  get malformed(): number {
    return this.#malformed;
  }

  countMalformed(): void {
    this.#malformed += 1;
  }

  dropHistory(): void {}

  screen(_admits: Screen): void {}

  onKey(key: string, listener: EntriesListener): () => void {
    return this.#changes.on(key, listener);
  }

  onAnyKey(listener: EntriesListener): () => void {
    return this.#anyChange.on('change', listener);
  }
}
