/**
 * All feeds that one node holds: its own, which it writes, and replicas of all other nodes' feeds.
 *
 * It has no transport and no clock. Callers pass in the time, and membership decides which authors may write
 * (`allowed`) and which have left (`forget`).
 */

import type { Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { Emitter, type Listener } from '../../base/runtime/emitter.ts';
import type { Sliced } from '../../base/runtime/slices.ts';
import type { Value } from '../../base/value.ts';
import { type AuthorKey, AuthorKeys } from './author-keys.ts';
import { FeedDigest } from './digest.ts';
import type { EntryChange } from './document.ts';
import { meshTag, storeNames } from './envelope.ts';
import type { FeedLog } from './feed-log.ts';
import { FeedReceiver, type FeedStoreEvents, type Received, type ReceivePolicy } from './feed-receiver.ts';
import { forgottenBy, missingFeeds, type RemoteAuthor, type SyncSource, summarise } from './feed-sync.ts';
import type { FeedChange, FeedHead, Feeds, StoreName } from './feeds.ts';
import { defaultFeedLimits, type FeedLimits, ownFeedCap } from './limits.ts';
import { OwnFeed } from './own-feed.ts';
import { isBefore, named, type Position, Replicas } from './replicas.ts';

export interface FeedStoreOptions extends ReceivePolicy {
  readonly mesh: string;
  readonly identity: Identity;
  /** Higher than that of every earlier start of this identity: 1 to 2^53-1. */
  readonly epoch: number;
  readonly limits?: Partial<FeedLimits>;
  readonly onListenerError: (error: unknown, type: string) => void;
}

export class FeedStore implements Feeds {
  readonly self: NodeId;
  readonly epoch: number;
  readonly limits: FeedLimits;
  /** See `FeedReceiver.counters`. */
  readonly counters: ReadonlyMap<string, number>;
  readonly #receiver: FeedReceiver;
  readonly #events: Emitter<FeedStoreEvents>;
  readonly #digest = new FeedDigest();
  readonly #replicas: Replicas;
  readonly #own: ReadonlyMap<StoreName, OwnFeed>;
  readonly #ownKey: AuthorKey;
  readonly #syncSource: SyncSource;

  constructor(options: FeedStoreOptions) {
    const { identity, epoch } = options;
    this.self = identity.id;
    this.epoch = epoch;
    this.limits = { ...defaultFeedLimits, ...options.limits };
    const mesh = meshTag(options.mesh);
    const keys = new AuthorKeys(2 * this.limits.maxAuthors + 1);
    this.#ownKey = keys.get(identity.publicKey);
    this.#events = new Emitter(options.onListenerError);
    this.#replicas = new Replicas(this.#digest, this.limits);
    const shared = { mesh, identity, epoch, limits: this.limits };
    this.#own = new Map(storeNames.map((store) => [store, new OwnFeed({ ...shared, store })]));
    this.#syncSource = { replicas: this.#replicas, ownKey: this.#ownKey, ownEpoch: epoch, own: this.#own };
    const onChanges = (changes: readonly FeedChange[]): void => this.#emitChanges(changes);
    const parts = { ...this.#syncSource, mesh, keys, limits: this.limits, events: this.#events, onChanges };
    this.#receiver = new FeedReceiver(parts, options);
    this.counters = this.#receiver.counters;
  }

  on<K extends keyof FeedStoreEvents>(type: K, listener: Listener<FeedStoreEvents[K]>): () => void {
    return this.#events.on(type, listener);
  }

  onChange(listener: (changes: readonly FeedChange[]) => void): () => void {
    return this.#events.on('change', listener);
  }

  set(store: StoreName, key: string, value: Value): void {
    this.#write(store, (feed) => feed.set(key, value));
  }

  delete(store: StoreName, key: string): void {
    this.#write(store, (feed) => feed.delete(key));
  }

  roomBytes(store: StoreName): number {
    return this.#ownFeed(store).roomBytes;
  }

  fills(): Fill[] {
    const used = ownFeedCap.most - this.roomBytes('registry');
    return [{ ...ownFeedCap, of: 'registered agents', used }, ...this.#replicas.fills()];
  }

  #write(store: StoreName, change: (feed: OwnFeed) => EntryChange | undefined): void {
    const feed = this.#ownFeed(store);
    const wasDirty = feed.dirty;
    const changed = change(feed);
    if (changed === undefined) return;
    this.#events.emit('change', named(this.self, store, [changed]));
    if (!wasDirty) this.#events.emit('dirty', { store });
  }

  get(author: NodeId, store: StoreName, key: string): Value {
    return this.#values(author, store)?.get(key);
  }

  entries(author: NodeId, store: StoreName): ReadonlyMap<string, Value> {
    return this.#values(author, store) ?? noEntries;
  }

  *authors(store: StoreName): Generator<NodeId> {
    if (this.#ownFeed(store).values.size > 0 || this.#ownFeed(store).log !== undefined) yield this.self;
    for (const { id } of this.#replicas.authors()) if (this.#replicas.values(id, store) !== undefined) yield id;
  }

  head(author: NodeId, store: StoreName): FeedHead | undefined {
    return this.#log(author, store)?.head;
  }

  /** True while a write has not been turned into an envelope. */
  get dirty(): boolean {
    for (const feed of this.#own.values()) if (feed.dirty) return true;
    return false;
  }

  isDirty(store: StoreName): boolean {
    return this.#ownFeed(store).dirty;
  }

  /** Signs the changes since the last flush, in one store or in all. Returns the envelopes to send, in order. */
  flush(only?: StoreName): Uint8Array[] {
    const all: Uint8Array[] = [];
    for (const [store, feed] of this.#own) {
      if (!feed.dirty || (only !== undefined && store !== only)) continue;
      const before = feed.log?.head;
      const envelopes = feed.flush();
      const after = feed.log?.head;
      if (envelopes.length === 0 || after === undefined) continue;
      if (before !== undefined) this.#digest.toggle(this.#ownKey.raw, before.hash);
      this.#digest.toggle(this.#ownKey.raw, after.hash);
      all.push(...envelopes);
      this.#events.emit('head', { author: this.self, store, epoch: after.epoch, seq: after.seq });
    }
    return all;
  }

  /** See `FeedReceiver.receive`. */
  receive(bytes: Uint8Array, now: number, options?: { readonly paced?: boolean }): Received {
    return this.#receiver.receive(bytes, now, options);
  }

  receiveInSlices(bytes: Uint8Array, now: () => number): Sliced<Received> {
    return this.#receiver.receiveInSlices(bytes, now);
  }

  /** Drops the feeds of a departed member, and remembers their heads so that older state cannot reappear. */
  forget(author: NodeId): void {
    this.#emitChanges(this.#replicas.forget(author, false));
  }

  /** Drops the heads that `forget` has remembered. */
  dropTombstone(author: NodeId): void {
    this.#replicas.dropTombstone(author);
  }

  /** Drops the feeds of an author that was never a member. They are accepted again if they arrive again. */
  drop(author: NodeId): void {
    this.#emitChanges(this.#replicas.forget(author, true));
  }

  /** Yields all authors that count towards the limit of authors. This node is not included. */
  *known(): Generator<NodeId> {
    for (const { id } of this.#replicas.authors()) yield id;
  }

  /**
   * Publishes this node's feeds again. Nodes that have forgotten this node hide its feeds until they receive
   * a newer envelope, which this provides.
   */
  refresh(only?: StoreName): void {
    for (const [store, feed] of this.#own) {
      if (only !== undefined && store !== only) continue;
      const wasDirty = feed.dirty;
      feed.refresh();
      if (feed.dirty && !wasDirty) this.#events.emit('dirty', { store });
    }
  }

  /** Publishes a snapshot of this node's feed if that has old values. Only the author can take them out of a signed feed. */
  dropHistory(store: StoreName): void {
    if (this.#ownFeed(store).hasHistory) this.refresh(store);
  }

  isQuarantined(author: NodeId): boolean {
    return this.#replicas.quarantineOf(author) !== undefined;
  }

  /** Returns an 8-byte digest of all heads. Two nodes with equal digests hold the same feeds, barring collisions. */
  rootDigest(): Uint8Array {
    return this.#digest.root();
  }

  /** Returns 64 digests of 8 bytes, one for each bucket of authors. */
  bucketDigests(): Uint8Array {
    return this.#digest.buckets();
  }

  /** Returns a summary of the feeds held for the authors in `buckets`, to send to another node. */
  summary(buckets: ReadonlySet<number>): RemoteAuthor[] {
    return summarise(this.#syncSource, buckets);
  }

  /** Emits `forgottenByPeer` for what a peer's summary shows. */
  noteForgotten(theirs: readonly RemoteAuthor[]): void {
    for (const author of forgottenBy(this.#syncSource, theirs)) this.#events.emit('forgottenByPeer', { author });
  }

  /** Yields the envelopes in `buckets` that a node with the summary `theirs` lacks, oldest first in each feed. */
  missing(theirs: readonly RemoteAuthor[], buckets: ReadonlySet<number>): Generator<Uint8Array> {
    return missingFeeds(this.#syncSource, theirs, buckets);
  }

  /** Returns the kept envelopes of one feed after `known`, or the proof if the author is quarantined. */
  envelopesAfter(author: NodeId, store: StoreName, known: Position | undefined): Uint8Array[] {
    const proof = this.#replicas.quarantineOf(author)?.proof;
    if (proof !== undefined) return [proof];
    const log = this.#log(author, store);
    if (log === undefined || (known !== undefined && !isBefore(known, log.head))) return [];
    return log.from(known?.epoch === log.epoch ? known.seq + 1 : 0);
  }

  /** Returns the bytes of the kept envelopes and the number of authors. This node's own feeds are not included. */
  usage(): { readonly bytes: number; readonly authors: number } {
    return { bytes: this.#replicas.totalBytes, authors: this.#replicas.authorCount };
  }

  #emitChanges(changes: readonly FeedChange[]): void {
    if (changes.length > 0) this.#events.emit('change', changes);
  }

  #ownFeed(store: StoreName): OwnFeed {
    return this.#own.get(store) as OwnFeed;
  }

  #log(author: NodeId, store: StoreName): FeedLog | undefined {
    if (author === this.self) return this.#ownFeed(store).log;
    return this.#replicas.isDormant(author, store) ? undefined : this.#replicas.log(author, store);
  }

  #values(author: NodeId, store: StoreName): ReadonlyMap<string, Value> | undefined {
    return author === this.self ? this.#ownFeed(store).values : this.#replicas.values(author, store);
  }
}

const noEntries: ReadonlyMap<string, Value> = new Map();
