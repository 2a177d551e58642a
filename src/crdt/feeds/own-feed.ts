/**
 * The author's side of one feed. A write changes the local view immediately and marks its key dirty. `flush` writes the
 * differences since the last flush into a Yjs document, whose updates become the envelopes' payloads. So writing a key
 * many times between two flushes costs one item, and restoring the previous value costs none.
 *
 * Compaction: every overwrite adds an envelope to every node's log. When the deltas exceed the state by
 * `compactFactor`, the live entries are written into a new document. That update is the next envelope, a snapshot.
 */

import { decodeMeasured, encodeInOrder } from '../../base/encoding/codec.ts';
import { isReordered } from '../../base/encoding/same-value.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { Value } from '../../base/value.ts';
import { createFeedDoc, type EntryChange, rootOf, writeEntries } from './document.ts';
import { type EnvelopeKind, envelopeOverheadBytes, sealEnvelope } from './envelope.ts';
import { FeedLog } from './feed-log.ts';
import { publicStoreName, type StoreName } from './feeds.ts';
import { type FeedLimits, keyMemoryBytes } from './limits.ts';
import { clientId } from './update-check.ts';

/** An upper bound on an entry's size in an update apart from its key and value, including its deletion range. */
const entryOverheadBytes = 40;
/** The header and trailer of an update. */
const updateOverheadBytes = 64;

/** The rest of a feed's memory is for keys that were deleted since the last snapshot. */
const ownMemoryShare = 0.75;

/** What each store holds, for messages. */
const contents: Readonly<Record<StoreName, string>> = {
  members: 'membership records',
  registry: 'registered agents',
  variables: 'variables',
  entries: 'shared entries (supervised agents with their saved states, delivery receipts, breakers, limits, monitors)',
};

/** A key and its new encoded value since the last flush. The value is undefined if the entry was deleted. */
type PendingEntry = readonly [string, Uint8Array | undefined];

export interface OwnFeedOptions {
  readonly store: StoreName;
  readonly mesh: Uint8Array;
  readonly identity: Pick<Identity, 'publicKey' | 'sign'>;
  readonly epoch: number;
  readonly limits: FeedLimits;
}

export class OwnFeed {
  readonly values = new Map<string, Value>();
  readonly #options: OwnFeedOptions;
  readonly #encoded = new Map<string, Uint8Array>();
  readonly #dirty = new Set<string>();
  /** The state as of the last flush. */
  #doc = createFeedDoc(clientId);
  /** The number of keys deleted since the last snapshot. Followers remember them until the next one. */
  #deletedKeys = 0;
  readonly #memory = new Map<string, number>();
  #stateBytes = 0;
  #memoryBytes = 0;
  #log: FeedLog | undefined;
  #refreshDue = false;
  #hasHistory = false;

  constructor(options: OwnFeedOptions) {
    this.#options = options;
  }

  get log(): FeedLog | undefined {
    return this.#log;
  }

  /** About how many more bytes of entries fit. Ordinary entries take up to 16 times their size in memory. */
  get roomBytes(): number {
    const { maxSnapshotBytes, maxFeedMemoryBytes } = this.#options.limits;
    const memory = maxFeedMemoryBytes * ownMemoryShare - this.#memoryBytes - this.values.size * keyMemoryBytes;
    return Math.min(maxSnapshotBytes - envelopeOverheadBytes - updateOverheadBytes - this.#stateBytes, memory / 16);
  }

  get dirty(): boolean {
    return this.#dirty.size > 0 || this.#refreshDue;
  }

  /** True if the envelopes hold a value that was overwritten or deleted. */
  get hasHistory(): boolean {
    return this.#hasHistory;
  }

  /** Makes the next flush publish a snapshot, which is newer than any position that other nodes remember. */
  refresh(): void {
    this.#refreshDue = this.#log !== undefined;
  }

  /** Sets an entry and returns the change, or undefined if the value is unchanged. Writes nothing if it throws. */
  set(key: string, value: Value): EntryChange | undefined {
    const keyBytes = this.#checkKey(key);
    if (value === undefined) {
      throw new QuorateError('UNSUPPORTED_VALUE', `"${key}" cannot be set to undefined; delete it instead.`, { key });
    }
    const bytes = encodeInOrder(value);
    const former = this.#encoded.get(key);
    if (former !== undefined && isReordered(former, bytes)) return undefined;
    this.#checkSize(key, keyBytes, bytes.length, former?.length);
    // Store a decoded copy, so that this node sees the same value as other nodes.
    const copy = decodeMeasured(bytes);
    if (!copy.ok) {
      throw new QuorateError('UNSUPPORTED_VALUE', `The value of "${key}" would not be readable elsewhere.`, { key });
    }
    this.#checkMemory(key, copy.memoryBytes);
    this.#memoryBytes += copy.memoryBytes - (this.#memory.get(key) ?? 0);
    this.#memory.set(key, copy.memoryBytes);
    const previous = this.values.get(key);
    this.#stateBytes += entrySize(keyBytes, bytes.length) - (former ? entrySize(keyBytes, former.length) : 0);
    this.#encoded.set(key, bytes);
    this.values.set(key, copy.value);
    this.#dirty.add(key);
    return { key, value: copy.value, previous };
  }

  delete(key: string): EntryChange | undefined {
    const former = this.#encoded.get(key);
    if (former === undefined) return undefined;
    const previous = this.values.get(key);
    this.#stateBytes -= entrySize(Buffer.byteLength(key), former.length);
    this.#memoryBytes -= this.#memory.get(key) ?? 0;
    this.#memory.delete(key);
    this.#encoded.delete(key);
    this.values.delete(key);
    this.#dirty.add(key);
    return { key, value: undefined, previous };
  }

  /** Returns the envelopes for the changes since the last flush, in order. Returns none if nothing changed. */
  flush(): Uint8Array[] {
    const pending = this.#takePending();
    if (pending.length === 0 && !this.#refreshDue) return [];
    if (this.#log === undefined || this.#refreshDue) return [this.#snapshot()];
    const { maxDeltaBytes } = this.#options.limits;
    const due = this.#compactionDue(pending.reduce((sum, [key, bytes]) => sum + pendingSize(key, bytes), 0));
    const stateFits = this.#stateBytes + updateOverheadBytes + envelopeOverheadBytes <= maxDeltaBytes;
    if (due && stateFits) return [this.#snapshot()];
    // A snapshot that is too large to broadcast spreads slowly, so send the changes as deltas first.
    const envelopes: Uint8Array[] = [];
    for (const chunk of this.#chunks(pending)) envelopes.push(this.#seal('delta', writeEntries(this.#doc, chunk)));
    if (due) envelopes.push(this.#snapshot());
    return envelopes;
  }

  #takePending(): PendingEntry[] {
    const pending: PendingEntry[] = [];
    const flushed = rootOf(this.#doc);
    for (const key of this.#dirty) {
      const bytes = this.#encoded.get(key);
      const before = flushed.get(key);
      const same = bytes === before || (bytes && before && Buffer.compare(bytes, before) === 0);
      if (same) continue;
      pending.push([key, bytes]);
      this.#hasHistory ||= before !== undefined;
      if (bytes === undefined) this.#deletedKeys += 1;
    }
    this.#dirty.clear();
    return pending;
  }

  #compactionDue(pendingBytes: number): boolean {
    const { compactFactor, compactFloorBytes, maxFeedBytes, maxFeedMemoryBytes, maxFeedEnvelopes, maxDeltaBytes } =
      this.#options.limits;
    const log = this.#log as FeedLog;
    const history = log.bytes - log.snapshotBytes + pendingBytes;
    if (history > Math.max(compactFloorBytes, compactFactor * this.#stateBytes)) return true;
    const memory = this.#memoryBytes + (this.values.size + this.#deletedKeys) * keyMemoryBytes;
    if (memory > maxFeedMemoryBytes * 0.9 && this.#deletedKeys > 0) return true;
    return log.bytes + pendingBytes + maxDeltaBytes > maxFeedBytes || log.count * 2 > maxFeedEnvelopes;
  }

  #snapshot(): Uint8Array {
    this.#refreshDue = false;
    this.#hasHistory = false;
    this.#deletedKeys = 0;
    this.#doc = createFeedDoc(clientId);
    return this.#seal('snapshot', writeEntries(this.#doc, this.#encoded));
  }

  #seal(kind: EnvelopeKind, payload: Uint8Array): Uint8Array {
    const { mesh, store, epoch, identity } = this.#options;
    const head = this.#log?.head;
    const seq = (head?.seq ?? 0) + 1;
    const previous = head?.hash ?? new Uint8Array(32);
    const envelope = sealEnvelope({ mesh, kind, store, epoch, seq, previous, payload }, identity);
    if (kind === 'snapshot') this.#log = new FeedLog(envelope);
    else this.#log?.append(envelope);
    return envelope.bytes;
  }

  *#chunks(pending: readonly PendingEntry[]): Generator<readonly PendingEntry[]> {
    const room = this.#options.limits.maxDeltaBytes - envelopeOverheadBytes - updateOverheadBytes;
    let chunk: PendingEntry[] = [];
    let size = 0;
    for (const entry of pending) {
      const more = pendingSize(entry[0], entry[1]);
      if (size + more > room && chunk.length > 0) {
        yield chunk;
        chunk = [];
        size = 0;
      }
      chunk.push(entry);
      size += more;
    }
    if (chunk.length > 0) yield chunk;
  }

  #checkKey(key: string): number {
    const { maxKeyBytes } = this.#options.limits;
    const bytes = Buffer.byteLength(key);
    if (bytes === 0 || !key.isWellFormed()) {
      throw new QuorateError('INVALID_ARGUMENT', 'A key must be well-formed text of at least one character.', { key });
    }
    if (bytes > maxKeyBytes) {
      throw new QuorateError('LIMIT_EXCEEDED', `A key may have at most ${maxKeyBytes} bytes; this one has ${bytes}.`, {
        limit: maxKeyBytes,
        actual: bytes,
      });
    }
    return bytes;
  }

  /** Enforces the followers' limit on decoded memory. An empty list is one byte encoded, but an object in memory. */
  #checkMemory(key: string, bytes: number): void {
    const { maxFeedMemoryBytes } = this.#options.limits;
    const before = this.#memory.get(key) ?? -keyMemoryBytes;
    const all = this.#memoryBytes + this.values.size * keyMemoryBytes - before + bytes;
    const limit = maxFeedMemoryBytes * ownMemoryShare;
    if (all <= limit) return;
    throw new QuorateError(
      'LIMIT_EXCEEDED',
      `With "${key}" this node's ${contents[this.#options.store]} would take ${Math.ceil(all / 2 ** 20)} MiB of memory on every node, and ${Math.floor(limit / 2 ** 20)} MiB is the limit; delete some, store less in them, or spread them over more nodes.`,
      { key, limit, actual: all },
    );
  }

  #checkSize(key: string, keyBytes: number, valueBytes: number, formerBytes: number | undefined): void {
    const { maxValueBytes, maxKeys, maxSnapshotBytes } = this.#options.limits;
    if (valueBytes > maxValueBytes) {
      throw new QuorateError(
        'PAYLOAD_TOO_LARGE',
        `The value of "${key}" takes ${valueBytes} bytes, and ${maxValueBytes} is the limit; store less, or a reference to it.`,
        { key, limit: maxValueBytes, bytes: valueBytes },
      );
    }
    const keys = this.values.size + (formerBytes === undefined ? 1 : 0);
    const freed = formerBytes === undefined ? 0 : entrySize(keyBytes, formerBytes);
    const state = this.#stateBytes - freed + entrySize(keyBytes, valueBytes);
    const room = maxSnapshotBytes - envelopeOverheadBytes - updateOverheadBytes;
    if (keys <= maxKeys && state <= room) return;
    throw new QuorateError(
      'LIMIT_EXCEEDED',
      `This node's ${contents[this.#options.store]} have reached ${keys <= maxKeys ? `${room} bytes` : `${maxKeys} keys`}, the limit of one node; delete some, or spread them over more nodes.`,
      { store: publicStoreName(this.#options.store), keys, bytes: state },
    );
  }
}

function entrySize(keyBytes: number, valueBytes: number): number {
  return keyBytes + valueBytes + entryOverheadBytes;
}

function pendingSize(key: string, bytes: Uint8Array | undefined): number {
  return entrySize(bytes === undefined ? 0 : Buffer.byteLength(key), bytes?.length ?? 0);
}
