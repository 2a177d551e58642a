/**
 * All feeds that one node holds: its own, which it writes, and replicas of all other nodes' feeds.
 *
 * `receive` is the trust boundary: untrusted bytes produce a verdict, never an exception. envelope.ts defines the
 * order of the checks. This module has no transport and no clock. Callers pass in the time, and membership decides
 * which authors may write (`allowed`) and which have left (`forget`).
 */
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Emitter, type Listener } from '../../base/runtime/emitter.ts';
import type { Sliced } from '../../base/runtime/sliced.ts';
import type { Value } from '../../base/value.ts';
import { type AuthorKey, AuthorKeys } from './author-keys.ts';
import { FeedDigest } from './digest.ts';
import { type EntryChange, type Fault, FeedDocument } from './document.ts';
import {
  copyEnvelope,
  type Envelope,
  meshTag,
  readEnvelope,
  signedContent,
  storeNames,
  verifySigned,
} from './envelope.ts';
import type { FeedLog } from './feed-log.ts';
import { missingFeeds, type RemoteAuthor, type SyncSource, summarise } from './feed-sync.ts';
import type { FeedChange, FeedHead, Feeds, StoreName } from './feeds.ts';
import { defaultFeedLimits, type FeedLimits } from './limits.ts';
import { OwnFeed } from './own-feed.ts';
import { accusedKey, equivocationProof, isProof, type Misbehaviour, verifyProof } from './proof.ts';
import { type Acceptance, isBefore, named, type Position, Replicas } from './replicas.ts';

/** The result of processing received bytes. */
export type Outcome =
  | 'applied'
  | 'duplicate'
  | 'stale'
  /** The envelope has a valid signature, but an earlier envelope is missing. */
  | 'gap'
  /** The author is quarantined, possibly because of this envelope. */
  | 'quarantined'
  /** A valid proof of misbehaviour, new here. */
  | 'proof'
  /** Entries signed with this node's own key that this process did not write. */
  | 'ownFeedConflict'
  /** Over a limit, too fast, of another version, or its author is not allowed. */
  | 'refused'
  /** The envelope belongs to a feed that this node does not hold. */
  | 'not held'
  | 'invalid';

export interface Received {
  /** What the network should do: forward the bytes, drop them silently, or drop them and penalise the sender. */
  readonly verdict: 'accept' | 'ignore' | 'reject';
  readonly outcome: Outcome;
  readonly author?: NodeId;
  readonly store?: StoreName;
  readonly epoch?: number;
  readonly seq?: number;
  readonly reason?: string;
}

interface Checked {
  readonly author: AuthorKey;
  readonly envelope: Envelope;
  readonly about: Pick<Received, 'author' | 'store' | 'epoch' | 'seq'>;
}

export interface FeedStoreEvents {
  change: readonly FeedChange[];
  /** The first write after a flush. */
  dirty: { readonly store: StoreName };
  /** A feed has a newer head. This includes the node's own feeds. */
  head: { readonly author: NodeId; readonly store: StoreName; readonly epoch: number; readonly seq: number };
  /** `proof` is absent when the evidence is too long to pass on. */
  quarantined: {
    readonly author: NodeId;
    readonly misbehaviour: Misbehaviour;
    readonly proof: Uint8Array | undefined;
    readonly reason: string;
  };
  /** A new author was refused, because the limit of authors is reached and `makeRoom` could not evict one. */
  full: { readonly author: NodeId };
  /** Another process uses this node's identity. */
  ownFeedConflict: { readonly store: StoreName | undefined; readonly epoch: number; readonly seq: number };
}

export interface FeedStoreOptions {
  readonly mesh: string;
  readonly identity: Identity;
  /** Higher than that of every earlier start of this identity: 1 to 2^53-1. */
  readonly epoch: number;
  /** Returns whether an author's envelopes are accepted. Default: all authors are allowed. */
  readonly allowed?: (author: NodeId) => boolean;
  /** Returns whether this node holds a feed of another author. Default: it holds all. */
  readonly holds?: ((author: NodeId, store: StoreName) => boolean) | undefined;
  readonly limits?: Partial<FeedLimits>;
  /** Evicts a departed author to make room for a new one, and returns whether it did. Default: evicts none. */
  readonly makeRoom?: () => boolean;
  /** Verifies a signature. Default: Node.js verifies each one. Simulated nodes use this to share their results. */
  readonly verify?: ((claim: SignedBytes) => boolean) | undefined;
  readonly onListenerError: (error: unknown, type: string) => void;
}

interface SignedBytes {
  readonly signer: NodeId;
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
}

export class FeedStore implements Feeds {
  readonly self: NodeId;
  readonly epoch: number;
  readonly limits: FeedLimits;
  /** Counts by outcome. Refusals are counted by reason, as `refused: reason`. */
  readonly counters: ReadonlyMap<string, number>;
  readonly #counters = new Map<string, number>();
  readonly #mesh: Uint8Array;
  readonly #keys: AuthorKeys;
  readonly #allowed: (author: NodeId) => boolean;
  readonly #holds: FeedStoreOptions['holds'];
  readonly #makeRoom: () => boolean;
  readonly #verify: FeedStoreOptions['verify'];
  readonly #events: Emitter<FeedStoreEvents>;
  readonly #digest = new FeedDigest();
  readonly #replicas: Replicas;
  readonly #own: ReadonlyMap<StoreName, OwnFeed>;
  readonly #ownKey: AuthorKey;
  readonly #syncSource: SyncSource;
  /** The feeds for which a large snapshot is being parsed. */
  readonly #reading = new Set<string>();

  constructor(options: FeedStoreOptions) {
    const { identity, epoch } = options;
    this.self = identity.id;
    this.epoch = epoch;
    this.limits = { ...defaultFeedLimits, ...options.limits };
    this.counters = this.#counters;
    this.#mesh = meshTag(options.mesh);
    this.#keys = new AuthorKeys(2 * this.limits.maxAuthors + 1);
    this.#ownKey = this.#keys.get(identity.publicKey);
    this.#allowed = options.allowed ?? (() => true);
    this.#holds = options.holds;
    this.#makeRoom = options.makeRoom ?? (() => false);
    this.#verify = options.verify;
    this.#events = new Emitter(options.onListenerError);
    this.#replicas = new Replicas(this.#digest, this.limits);
    const shared = { mesh: this.#mesh, identity, epoch, limits: this.limits };
    this.#own = new Map(storeNames.map((store) => [store, new OwnFeed({ ...shared, store })]));
    const { holds } = options;
    this.#syncSource = { replicas: this.#replicas, ownKey: this.#ownKey, ownEpoch: epoch, own: this.#own, holds };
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

  /**
   * Processes untrusted bytes. `now` is in milliseconds on a monotonic clock. Broadcast bytes count against their
   * author's rate limit. Pass `paced: false` for repair, which has a separate limit. Never throws.
   * Copies `bytes` if they are part of a larger buffer. Otherwise it may keep them, so do not modify them afterwards.
   */
  receive(bytes: Uint8Array, now: number, { paced = true }: { readonly paced?: boolean } = {}): Received {
    if (isProof(bytes)) return this.#counted(this.#receiveProof(bytes, now));
    const checked = this.#check(bytes, now, paced);
    return this.#counted('verdict' in checked ? checked : this.#accept(checked, now, paced));
  }

  /** Works like `receive` for repair, but parses a large snapshot in slices. The caller must run it to completion. */
  *receiveInSlices(bytes: Uint8Array, now: () => number): Sliced<Received> {
    if (isProof(bytes) || bytes.length <= this.limits.maxDeltaBytes)
      return this.receive(bytes, now(), { paced: false });
    const checked = this.#check(bytes, now(), false);
    if ('verdict' in checked) return this.#counted(checked);
    const { author, envelope } = checked;
    const feed = `${author.id}/${envelope.store}`;
    // Several neighbours may send the same snapshot. Wait, so that it is parsed only once.
    while (this.#reading.has(feed)) yield;
    const early = this.#refusal(checked, now(), false);
    if (early !== undefined) return this.#counted(early);
    this.#reading.add(feed);
    const read = yield* FeedDocument.fromSnapshotInSlices(envelope.payload, this.limits);
    this.#reading.delete(feed);
    return this.#counted(this.#refusal(checked, now(), false) ?? this.#accept(checked, now(), false, read));
  }

  #counted(received: Received): Received {
    const label = received.outcome === 'refused' ? `refused: ${received.reason}` : received.outcome;
    this.#counters.set(label, (this.#counters.get(label) ?? 0) + 1);
    return received;
  }

  /** Runs all checks up to the signature. Returns the checked envelope of another author, or a final result. */
  #check(bytes: Uint8Array, now: number, paced: boolean): Checked | Received {
    if (bytes.length > this.limits.maxSnapshotBytes) return invalid('size');
    const envelope = readEnvelope(bytes, this.#mesh);
    if (envelope === 'version') return { verdict: 'ignore', outcome: 'refused', reason: 'version' };
    if (typeof envelope === 'string') return invalid(envelope);
    if (envelope.kind === 'delta' && bytes.length > this.limits.maxDeltaBytes) return invalid('size');
    const author = this.#keys.get(envelope.authorKey);
    const about = { author: author.id, store: envelope.store, epoch: envelope.epoch, seq: envelope.seq };
    if (author.id === this.self) return { ...this.#receiveOwn(envelope), ...about };
    if (!this.#allowed(author.id)) return { verdict: 'ignore', outcome: 'refused', reason: 'not allowed', ...about };
    if (this.#holds?.(author.id, envelope.store) === false) return { verdict: 'ignore', outcome: 'not held', ...about };
    const early = this.#refusal({ author, envelope, about }, now, paced);
    if (early !== undefined) return early;
    if (!this.#isSigned(envelope, author)) return { ...invalid('signature'), ...about };
    return { author, envelope: owned(envelope), about };
  }

  #isSigned(envelope: Envelope, author: AuthorKey): boolean {
    if (this.#verify === undefined) return verifySigned(envelope, author.key);
    const { bytes, payloadHash, signature } = envelope;
    return this.#verify({ signer: author.id, bytes: signedContent(bytes, payloadHash), signature });
  }

  #refusal({ author, envelope, about }: Checked, now: number, paced: boolean): Received | undefined {
    const early = this.#replicas.beforeSignature(author.id, envelope, now, !paced);
    if (early === 'rate') return { verdict: 'ignore', outcome: 'refused', reason: 'rate', ...about };
    return early && { verdict: 'ignore', outcome: early, ...about };
  }

  #accept({ author, envelope, about }: Checked, now: number, paced: boolean, read?: FeedDocument | Fault): Received {
    this.#replicas.charge(author.id, envelope.bytes.length, now, !paced);
    let accepted = this.#replicas.accept(author, envelope, now, read);
    if (accepted.outcome === 'full' && this.#makeRoom()) accepted = this.#replicas.accept(author, envelope, now, read);
    return { ...this.#conclude(author, envelope, accepted, now), ...about };
  }

  #conclude(author: AuthorKey, envelope: Envelope, accepted: Acceptance, now: number): Received {
    switch (accepted.outcome) {
      case 'applied':
        this.#emitChanges(accepted.changes);
        this.#events.emit('head', {
          author: author.id,
          store: envelope.store,
          epoch: envelope.epoch,
          seq: envelope.seq,
        });
        return { verdict: 'accept', outcome: 'applied' };
      case 'gap':
        // The signature is valid, so forward the envelope. Other nodes may have the one that is missing here.
        return { verdict: 'accept', outcome: 'gap' };
      case 'stale':
        return { verdict: 'ignore', outcome: 'stale' };
      case 'refused':
        return { verdict: 'ignore', outcome: 'refused', reason: accepted.reason };
      case 'full':
        this.#events.emit('full', { author: author.id });
        return { verdict: 'ignore', outcome: 'refused', reason: 'authors' };
      case 'equivocation': {
        const other = readEnvelope(accepted.other.bytes, this.#mesh) as Envelope;
        this.#quarantine(author, 'equivocation', equivocationProof(other, envelope), 'two histories', now);
        return { verdict: 'ignore', outcome: 'quarantined', reason: 'equivocation' };
      }
      case 'malformed': {
        const reason = `malformed: ${accepted.reason}`;
        const done = this.#quarantine(author, 'malformed', accepted.proof, accepted.reason, now);
        // An honest peer does not forward a malformed envelope of an unknown author, so penalise the sender.
        return done === 'stranger' ? invalid(reason) : { verdict: 'ignore', outcome: 'quarantined', reason };
      }
    }
  }

  /** Handles an envelope with this node's key. Any peer may echo one, so only one that it did not write matters. */
  #receiveOwn(envelope: Envelope): Received {
    if (envelope.epoch < this.epoch) return { verdict: 'ignore', outcome: 'stale' };
    const log = this.#ownFeed(envelope.store).log;
    if (envelope.epoch === this.epoch && log !== undefined) {
      const kept = log.at(envelope.seq);
      if (kept !== undefined && sameBytes(kept.hash, envelope.hash)) return { verdict: 'ignore', outcome: 'duplicate' };
      if (envelope.seq < log.firstSeq) return { verdict: 'ignore', outcome: 'stale' };
    }
    if (!verifySigned(envelope, this.#ownKey.key)) return invalid('signature');
    this.#events.emit('ownFeedConflict', { store: envelope.store, epoch: envelope.epoch, seq: envelope.seq });
    return { verdict: 'accept', outcome: 'ownFeedConflict' };
  }

  #receiveProof(bytes: Uint8Array, now: number): Received {
    // A long proof costs as much as a large snapshot, so verify it only if it would change something.
    if (bytes.length > this.limits.maxDeltaBytes) {
      const { id } = this.#keys.get(accusedKey(bytes));
      const moot = id === this.self ? undefined : this.#replicas.whyMoot(id, now);
      if (moot !== undefined) return mootProof(moot, id);
    }
    const proof = verifyProof(bytes, this.#mesh, this.#keys, this.limits);
    if (typeof proof === 'string') return invalid(`proof: ${proof}`);
    const author = proof.author.id;
    if (author === this.self) {
      this.#events.emit('ownFeedConflict', { store: undefined, epoch: this.epoch, seq: 0 });
      return { verdict: 'accept', outcome: 'ownFeedConflict', author };
    }
    if (!this.#allowed(author)) return { verdict: 'ignore', outcome: 'refused', reason: 'not allowed', author };
    const done = this.#quarantine(proof.author, proof.misbehaviour, new Uint8Array(bytes), 'proof received', now);
    return done === 'done' ? { verdict: 'accept', outcome: 'proof', author } : mootProof(done, author);
  }

  #quarantine(
    author: AuthorKey,
    misbehaviour: Misbehaviour,
    proof: Uint8Array | undefined,
    reason: string,
    now: number,
  ): 'done' | 'known' | 'stranger' {
    const changes = this.#replicas.quarantine(author, proof, now);
    if (typeof changes === 'string') return changes;
    this.#emitChanges(changes);
    this.#events.emit('quarantined', { author: author.id, misbehaviour, proof, reason });
    return 'done';
  }

  /** Drops the feeds of a departed member, and remembers their heads so that older state cannot reappear. */
  forget(author: NodeId): void {
    this.#emitChanges(this.#replicas.forget(author, false));
  }

  /** Drops the feeds of an author that was never a member. They are accepted again if they arrive again. */
  drop(author: NodeId): void {
    this.#emitChanges(this.#replicas.forget(author, true));
  }

  /** Drops one feed. It is accepted again once this node holds it again. */
  release(author: NodeId, store: StoreName): void {
    this.#emitChanges(this.#replicas.release(author, store));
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

function invalid(reason: string): Received {
  return { verdict: 'reject', outcome: 'invalid', reason };
}

function mootProof(why: 'known' | 'stranger', author: NodeId): Received {
  if (why === 'known') return { verdict: 'ignore', outcome: 'duplicate', author };
  return { verdict: 'ignore', outcome: 'refused', reason: 'proof against a stranger', author };
}

/** Copies the envelope if it is a view into a larger buffer, such as a read chunk, which it would keep alive. */
function owned(envelope: Envelope): Envelope {
  return envelope.bytes.byteLength === envelope.bytes.buffer.byteLength ? envelope : copyEnvelope(envelope);
}
