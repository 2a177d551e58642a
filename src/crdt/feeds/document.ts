/**
 * The state of one feed. Its author writes it into a Yjs document with one root map, whose values are CBOR bytes.
 * All other nodes (followers) apply the updates of that document.
 *
 * Intuition: a feed has one writer, so it has no concurrent changes, and any Yjs feature for concurrent writers is
 * refused. To validate the next update, a follower needs only the clock and the newest item of each key. So it needs no
 * Y.Doc, which would hold a second copy of each entry plus the overwritten items. A property test compares the two.
 *
 * An update is accepted only when it is what an honest author's document would have produced next:
 * - V1 encoding, one client (id 1), no gap: the first clock is the document's clock;
 * - items are entries of the root map `e` with binary content, each key at most once per update; the item
 *   of a new key has no origin, that of a known key has exactly its newest item as origin, so that Yjs
 *   never has a conflict to resolve (its cost per conflict grows with the number of items);
 * - deletions name live items only, so the work for deletions is bounded by what was written before;
 * - a snapshot starts at clock 0 and deletes nothing.
 *
 * Invariants: `values` equals the live entries. A refused update has changed nothing.
 */
import * as Y from 'yjs';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import { decodeMeasured } from '../../base/encoding/codec.ts';
import { atOnce, type Sliced } from '../../base/runtime/slices.ts';
import type { Value } from '../../base/value.ts';
import type { FeedChange } from './feeds.ts';
import { type FeedLimits, keyMemoryBytes } from './limits.ts';
import { type CheckedUpdate, checkUpdate, checkUpdateInSlices, itemsPerSlice, rootName } from './update-check.ts';

/** A change of one entry. `value` is undefined if the entry was deleted. */
export type EntryChange = Omit<FeedChange, 'author' | 'store'>;

/**
 * Why an update was refused. `malformed`: no honest author writes it, whatever its settings are.
 * `limit`: it exceeds a limit of this node, which the author may not know.
 */
export interface Fault {
  readonly fault: 'malformed' | 'limit';
  readonly reason: string;
}

/** Creates the document for one feed. Its guid and client id are fixed, so that it contains nothing random. */
export function createFeedDoc(client: number): Y.Doc {
  const doc = new Y.Doc({ guid: 'feed' });
  doc.clientID = client;
  return doc;
}

export const rootOf = (doc: Y.Doc): Y.Map<Uint8Array> => doc.getMap<Uint8Array>(rootName);

/** Writes entries in one transaction, and returns the resulting update. An `undefined` value deletes its key. */
export function writeEntries(doc: Y.Doc, entries: Iterable<readonly [string, Uint8Array | undefined]>): Uint8Array {
  let update: Uint8Array = Uint8Array.of(0, 0);
  const capture = (bytes: Uint8Array): void => {
    update = bytes;
  };
  doc.on('update', capture);
  try {
    const root = rootOf(doc);
    doc.transact(() => {
      for (const [key, bytes] of entries) {
        if (bytes === undefined) root.delete(key);
        else root.set(key, bytes);
      }
    });
  } finally {
    doc.off('update', capture);
  }
  return update;
}

/** The newest item of one key. A key once written stays known until the next snapshot, as in Yjs. */
interface Newest {
  readonly clock: number;
  /** The value, as a view of the update that contained it. Undefined once deleted. */
  readonly bytes: Uint8Array | undefined;
  /** The estimated memory of the decoded value. 0 once deleted. */
  readonly memoryBytes: number;
}

interface Plan {
  readonly changes: readonly EntryChange[];
  readonly sizes: readonly number[];
}

export class FeedDocument {
  readonly values = new Map<string, Value>();
  readonly #newest = new Map<string, Newest>();
  /** The keys of the newest items, by their clocks. */
  readonly #keyAt = new Map<number, string>();
  #clock = 0;
  #valuesBytes = 0;

  private constructor() {}

  /** The estimated memory that the document uses. */
  get memoryBytes(): number {
    return this.#valuesBytes + this.#newest.size * keyMemoryBytes;
  }

  /** Returns the state that a snapshot's payload holds. Keeps views of `payload`. */
  static fromSnapshot(payload: Uint8Array, limits: FeedLimits): FeedDocument | Fault {
    return atOnce(FeedDocument.fromSnapshotInSlices(payload, limits));
  }

  static *fromSnapshotInSlices(payload: Uint8Array, limits: FeedLimits): Sliced<FeedDocument | Fault> {
    const document = new FeedDocument();
    const checked = yield* checkUpdateInSlices(payload);
    if (typeof checked === 'string') return malformed(checked);
    if (checked.deletions.length > 0) return malformed('snapshot with deletions');
    const result = yield* document.#applyChecked(checked, limits);
    return 'fault' in result ? result : document;
  }

  /** Applies a delta's payload, and keeps views of it; on a fault nothing has changed. */
  apply(payload: Uint8Array, limits: FeedLimits): readonly EntryChange[] | Fault {
    const checked = checkUpdate(payload);
    if (typeof checked === 'string') return malformed(checked);
    return atOnce(this.#applyChecked(checked, limits));
  }

  /**
   * Returns the changes from `former` to `next`. Unchanged entries keep their value objects.
   * It compares encoded bytes, because comparing Maps with object keys takes quadratic time.
   */
  static difference(former: FeedDocument | undefined, next: FeedDocument): EntryChange[] {
    const changes: EntryChange[] = [];
    for (const [key, value] of next.values) {
      const previous = former?.values.get(key);
      const before = former === undefined ? undefined : former.#newest.get(key)?.bytes;
      const now = next.#newest.get(key)?.bytes;
      if (before !== undefined && now !== undefined && sameBytes(before, now)) next.values.set(key, previous);
      else changes.push({ key, value, previous });
    }
    for (const [key, previous] of former?.values ?? []) {
      if (!next.values.has(key)) changes.push({ key, value: undefined, previous });
    }
    return changes;
  }

  *#applyChecked(checked: CheckedUpdate, limits: FeedLimits): Sliced<readonly EntryChange[] | Fault> {
    const planned = yield* this.#planned(checked, limits);
    if ('fault' in planned) return planned;
    const { changes, sizes } = planned;
    // `changes` starts with the written items in order, followed by the deletions.
    for (const [index, { valueBytes: bytes }] of checked.items.entries()) {
      const { key, value } = changes[index] as EntryChange;
      this.#move(key, { clock: this.#clock, bytes, memoryBytes: sizes[index] as number });
      this.#clock += 1;
      this.values.set(key, value);
      if (this.#clock % itemsPerSlice === 0) yield;
    }
    for (const { key } of changes.slice(checked.items.length)) {
      const { clock, memoryBytes } = this.#newest.get(key) as Newest;
      this.#valuesBytes -= memoryBytes;
      this.#newest.set(key, { clock, bytes: undefined, memoryBytes: 0 });
      this.values.delete(key);
    }
    return changes;
  }

  #move(key: string, newest: Newest): void {
    const former = this.#newest.get(key);
    if (former !== undefined) this.#keyAt.delete(former.clock);
    this.#valuesBytes += newest.memoryBytes - (former?.memoryBytes ?? 0);
    this.#newest.set(key, newest);
    this.#keyAt.set(newest.clock, key);
  }

  /** Validates an update without applying it. Returns its changes and the memory of each value, or a fault. */
  *#planned(checked: CheckedUpdate, limits: FeedLimits): Sliced<Plan | Fault> {
    if (checked.items.length > 0 && checked.clock !== this.#clock) return malformed('clock');
    const changes: EntryChange[] = [];
    const written = new Set<string>();
    const sizes: number[] = [];
    let created = 0;
    let memory = this.memoryBytes;
    for (const item of checked.items) {
      const key = item.origin === undefined ? this.#newKey(item.key as string) : this.#keyAt.get(item.origin);
      if (key === undefined || written.has(key)) return malformed('not the continuation of its key');
      if (item.key !== undefined && item.keyBytes === 0) return malformed('empty key');
      if (item.keyBytes > limits.maxKeyBytes) return { fault: 'limit', reason: 'key length' };
      if (item.valueBytes.length > limits.maxValueBytes) return { fault: 'limit', reason: 'value size' };
      written.add(key);
      if (!this.values.has(key)) created += 1;
      const read = decodeMeasured(item.valueBytes);
      if (!read.ok) return malformed(`value: ${read.reason}`);
      sizes.push(read.memoryBytes);
      memory += read.memoryBytes + (item.key === undefined ? 0 : keyMemoryBytes);
      if (memory > limits.maxFeedMemoryBytes) return { fault: 'limit', reason: 'memory' };
      changes.push({ key, value: read.value, previous: this.values.get(key) });
      if (changes.length % itemsPerSlice === 0) yield;
    }
    const deleted = this.#deleted(checked.deletions, written);
    if (deleted === undefined) return malformed('deletion of what is not there');
    for (const key of deleted) changes.push({ key, value: undefined, previous: this.values.get(key) });
    if (this.values.size + created - deleted.length > limits.maxKeys) return { fault: 'limit', reason: 'keys' };
    return { changes, sizes };
  }

  #newKey(key: string): string | undefined {
    return this.#newest.has(key) ? undefined : key;
  }

  /** Returns the keys that the ranges delete and the update does not rewrite. Undefined if they cover a dead clock. */
  #deleted(ranges: CheckedUpdate['deletions'], written: ReadonlySet<string>): readonly string[] | undefined {
    const keys: string[] = [];
    for (const [from, to] of ranges) {
      for (let clock = from; clock < to; clock++) {
        const key = this.#keyAt.get(clock);
        // Stop at the first clock without a live item, because a range may cover billions of clocks.
        if (key === undefined || !this.values.has(key)) return undefined;
        if (!written.has(key)) keys.push(key);
      }
    }
    return keys;
  }
}

function malformed(reason: string): Fault {
  return { fault: 'malformed', reason };
}
