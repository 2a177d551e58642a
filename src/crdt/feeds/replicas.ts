/**
 * The replicas of other authors' feeds: which envelopes they accept, and what removes an author from the view.
 *
 * Intuition: a feed is a chain with one writer. A replica only moves forward along it, by one delta or by a jump to
 * a later snapshot. Two different envelopes for one position prove to every node that the writer misbehaved.
 *
 * Invariants:
 * - the (epoch, seq) of a feed never decreases, even across `forget`, while the author's tombstone lasts;
 * - all kept feeds of an author have the highest epoch seen from that author;
 * - a quarantined author has no feeds, does not count towards `maxAuthors`, and is refused until the quarantine ends;
 * - kept bytes and counts stay within the limits; what is refused changes nothing.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { TokenBucket } from '../../base/runtime/token-bucket.ts';
import type { Value } from '../../base/value.ts';
import type { AuthorKey } from './author-keys.ts';
import type { FeedDigest } from './digest.ts';
import { type EntryChange, type Fault, FeedDocument } from './document.ts';
import type { Envelope } from './envelope.ts';
import { FeedLog, type KeptEnvelope } from './feed-log.ts';
import type { FeedChange, StoreName } from './feeds.ts';
import type { FeedLimits } from './limits.ts';
import { allFeedsCap, feedMemoryCap } from './limits.ts';
import { malformedProof } from './proof.ts';

interface ReplicaFeed {
  readonly log: FeedLog;
  readonly document: FeedDocument;
  /** The feed is hidden until it, or another feed of the author, advances past where the author was forgotten. */
  dormant: boolean;
}

/** A position in a feed. */
export interface Position {
  readonly epoch: number;
  readonly seq: number;
}

export interface Quarantine {
  readonly key: AuthorKey;
  /** Absent when the evidence is too long to pass on. */
  readonly proof: Uint8Array | undefined;
  /** When it ends, on the clock of `now`. */
  readonly until: number;
}

interface Author {
  readonly key: AuthorKey;
  epoch: number;
  readonly feeds: Map<StoreName, ReplicaFeed>;
  /** The positions of the feeds when this author was last forgotten. */
  readonly floors: Map<StoreName, Position>;
  /** The rate limit for this author's broadcasts, in envelopes. */
  readonly allowance: TokenBucket;
  /** The rate limit for this author's envelopes that arrive through repair, in bytes. */
  readonly repairs: TokenBucket;
}

/** An author that is no longer kept. */
interface Tombstone {
  readonly key: AuthorKey;
  readonly epoch: number;
  readonly floors: ReadonlyMap<StoreName, Position>;
}

export type Acceptance =
  | { readonly outcome: 'applied'; readonly changes: readonly FeedChange[] }
  /** `full` means that the author is new and the limit of authors is reached. */
  | { readonly outcome: 'stale' | 'gap' | 'full' }
  | { readonly outcome: 'refused'; readonly reason: string }
  /** The envelope contradicts `other`. */
  | { readonly outcome: 'equivocation'; readonly other: KeptEnvelope }
  | { readonly outcome: 'malformed'; readonly reason: string; readonly proof: Uint8Array | undefined };

export class Replicas {
  readonly #authors = new Map<NodeId, Author>();
  readonly #tombstones = new Map<NodeId, Tombstone>();
  /** In the order in which they end. */
  readonly #quarantines = new Map<NodeId, Quarantine>();
  readonly #digest: FeedDigest;
  readonly #limits: FeedLimits;
  #totalBytes = 0;
  #totalMemory = 0;
  #proofBytes = 0;

  constructor(digest: FeedDigest, limits: FeedLimits) {
    this.#digest = digest;
    this.#limits = limits;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** Runs the checks that can refuse an envelope before its signature is verified. They are safe on a forgery. */
  beforeSignature(
    id: NodeId,
    envelope: Envelope,
    now: number,
    isRepair: boolean,
  ): 'duplicate' | 'stale' | 'quarantined' | 'rate' | undefined {
    this.#endQuarantines(now);
    if (this.#quarantines.has(id)) return 'quarantined';
    const author = this.#authors.get(id);
    if (envelope.epoch < (author?.epoch ?? this.#tombstones.get(id)?.epoch ?? 0)) return 'stale';
    const log = author?.feeds.get(envelope.store)?.log;
    if (log !== undefined && log.epoch === envelope.epoch) {
      const kept = log.at(envelope.seq);
      if (kept !== undefined && sameBytes(kept.hash, envelope.hash)) return 'duplicate';
      if (envelope.seq < log.firstSeq - 1) return 'stale';
      if (envelope.seq === log.firstSeq - 1 && sameBytes(envelope.hash, this.#beforeFirst(log))) return 'stale';
    }
    if (author === undefined) return undefined;
    // While repair is over its limit, refuse broadcasts too. They would only find a gap and request more repair.
    const mayBeApplied = author.repairs.level(now) >= 0 && (isRepair || author.allowance.level(now) >= 1);
    return mayBeApplied ? undefined : 'rate';
  }

  /**
   * Charges an envelope with a valid signature to its author's allowance.
   * A large broadcast, which may hold hundreds of entries, counts as several.
   */
  charge(id: NodeId, bytes: number, now: number, isRepair: boolean): void {
    const author = this.#authors.get(id);
    if (isRepair) author?.repairs.spend(bytes, now);
    else author?.allowance.spend(Math.max(1, bytes / this.#limits.usualEnvelopeBytes), now);
  }

  /** Accepts an envelope that passed `beforeSignature` and its signature check. `read` is its snapshot, if parsed. */
  accept(key: AuthorKey, envelope: Envelope, now: number, read?: FeedDocument | Fault): Acceptance {
    const author = this.#authors.get(key.id);
    const feed = author?.feeds.get(envelope.store);
    if (feed !== undefined && feed.log.epoch === envelope.epoch) {
      const other = contradiction(feed.log, envelope);
      if (other !== undefined) return { outcome: 'equivocation', other };
      if (envelope.seq <= feed.log.lastSeq) return { outcome: 'stale' };
    }
    if (envelope.kind === 'snapshot') return this.#acceptSnapshot(key, envelope, now, read);
    if (author === undefined || feed === undefined)
      return { outcome: isAtOrBefore(envelope, this.floor(key.id, envelope.store)) ? 'stale' : 'gap' };
    if (feed.log.epoch !== envelope.epoch || envelope.seq !== feed.log.lastSeq + 1) return { outcome: 'gap' };
    return this.#acceptDelta(author, feed, envelope);
  }

  #acceptDelta(author: Author, feed: ReplicaFeed, envelope: Envelope): Acceptance {
    const { maxFeedBytes, maxFeedEnvelopes, maxTotalBytes, maxTotalMemoryBytes } = this.#limits;
    const size = envelope.bytes.length;
    if (feed.log.bytes + size > maxFeedBytes) return { outcome: 'refused', reason: 'feed bytes' };
    if (feed.log.count >= maxFeedEnvelopes) return { outcome: 'refused', reason: 'feed envelopes' };
    if (this.#totalBytes + size > maxTotalBytes) return { outcome: 'refused', reason: 'total bytes' };
    if (this.#totalMemory > maxTotalMemoryBytes) return { outcome: 'refused', reason: 'total memory' };
    const before = feed.document.memoryBytes;
    const result = feed.document.apply(envelope.payload, this.#limits);
    if ('fault' in result) {
      if (result.fault === 'limit') return { outcome: 'refused', reason: result.reason };
      const proof = malformedProof([...feed.log.from(0), envelope.bytes], this.#limits);
      return { outcome: 'malformed', reason: result.reason, proof };
    }
    const { raw } = author.key;
    if (!feed.dormant) this.#digest.toggle(raw, feed.log.head.hash);
    feed.log.append(envelope);
    this.#totalBytes += size;
    this.#totalMemory += feed.document.memoryBytes - before;
    if (feed.dormant) return { outcome: 'applied', changes: this.#wake(author) };
    this.#digest.toggle(raw, envelope.hash);
    return { outcome: 'applied', changes: named(author.key.id, envelope.store, result) };
  }

  #acceptSnapshot(key: AuthorKey, envelope: Envelope, now: number, read?: FeedDocument | Fault): Acceptance {
    const { maxAuthors, maxTotalBytes, maxTotalMemoryBytes, maxFeedBytes } = this.#limits;
    const known = this.#authors.get(key.id);
    const former = known?.feeds.get(envelope.store);
    const size = envelope.bytes.length;
    // A newer epoch replaces all feeds of the one before.
    const replaced = known !== undefined && envelope.epoch > known.epoch ? [...known.feeds.values()] : [former];
    const freed = replaced.reduce((sum, feed) => sum + (feed?.log.bytes ?? 0), 0);
    const freedMemory = replaced.reduce((sum, feed) => sum + (feed?.document.memoryBytes ?? 0), 0);
    if (size > maxFeedBytes) return { outcome: 'refused', reason: 'feed bytes' };
    if (this.#totalBytes - freed + size > maxTotalBytes) return { outcome: 'refused', reason: 'total bytes' };
    const document = read ?? FeedDocument.fromSnapshot(envelope.payload, this.#limits);
    if ('fault' in document) {
      if (document.fault === 'limit') return { outcome: 'refused', reason: document.reason };
      return { outcome: 'malformed', reason: document.reason, proof: malformedProof([envelope.bytes], this.#limits) };
    }
    if (this.#totalMemory - freedMemory + document.memoryBytes > maxTotalMemoryBytes) {
      return { outcome: 'refused', reason: 'total memory' };
    }
    if (known === undefined && this.#authors.size >= maxAuthors) return { outcome: 'full' };
    const author = known ?? this.#admit(key, now);
    // One list per feed. A feed can have too many changes to spread them into `push`.
    const changes: FeedChange[][] = [];
    if (envelope.epoch > author.epoch) {
      author.epoch = envelope.epoch;
      for (const store of [...author.feeds.keys()]) {
        if (store !== envelope.store) changes.push(this.#drop(author, store));
      }
    }
    const visible = former !== undefined && !former.dormant ? former : undefined;
    if (visible !== undefined) this.#digest.toggle(key.raw, visible.log.head.hash);
    const feed = { log: new FeedLog(envelope), document, dormant: this.#isPast(author, envelope.store, envelope) };
    author.feeds.set(envelope.store, feed);
    this.#totalBytes += size - (former?.log.bytes ?? 0);
    this.#totalMemory += document.memoryBytes - (former?.document.memoryBytes ?? 0);
    if (!feed.dormant) {
      this.#digest.toggle(key.raw, envelope.hash);
      const difference = FeedDocument.difference(visible?.document, document);
      changes.push(named(key.id, envelope.store, difference));
    }
    return { outcome: 'applied', changes: [...changes, this.#wake(author)].flat() };
  }

  /** Shows the dormant feeds that have become current. It makes two passes, because waking one feed may wake others. */
  #wake(author: Author): FeedChange[] {
    const changes: FeedChange[][] = [];
    for (const name of [...author.feeds.keys(), ...author.feeds.keys()]) {
      const feed = author.feeds.get(name) as ReplicaFeed;
      if (!feed.dormant || this.#isPast(author, name, feed.log.head)) continue;
      feed.dormant = false;
      this.#digest.toggle(author.key.raw, feed.log.head.hash);
      changes.push(named(author.key.id, name, FeedDocument.difference(undefined, feed.document)));
    }
    return changes.flat();
  }

  /**
   * Removes an author from the view, and returns the resulting changes. Unknown authors (strangers) are not recorded,
   * because keys are free to create. If this node later accepts such an author's feeds, a peer resends the proof.
   */
  quarantine(key: AuthorKey, proof: Uint8Array | undefined, now: number): readonly FeedChange[] | 'known' | 'stranger' {
    const ineffective = this.whyIneffective(key.id, now);
    if (ineffective !== undefined) return ineffective;
    const author = this.#authors.get(key.id) as Author;
    const changes = [...author.feeds.keys()].flatMap((store) => this.#drop(author, store));
    this.#authors.delete(key.id);
    this.#quarantines.set(key.id, { key, proof, until: now + this.#limits.quarantineMs });
    this.#proofBytes += proof?.length ?? 0;
    this.#endQuarantines(now);
    return changes;
  }

  /** Returns why a proof against the author would change nothing, or undefined if it would have an effect. */
  whyIneffective(id: NodeId, now: number): 'known' | 'stranger' | undefined {
    this.#endQuarantines(now);
    if (this.#quarantines.has(id)) return 'known';
    return this.#authors.has(id) ? undefined : 'stranger';
  }

  #endQuarantines(now: number): void {
    const { maxQuarantined, maxProofsBytes } = this.#limits;
    for (const [id, { proof, until }] of this.#quarantines) {
      if (until > now && this.#quarantines.size <= maxQuarantined && this.#proofBytes <= maxProofsBytes) return;
      this.#quarantines.delete(id);
      this.#proofBytes -= proof?.length ?? 0;
    }
  }

  /**
   * Drops an author's feeds. For a departed member, the last positions are kept. The feeds of an author that was
   * never a member (`stranger`) can be accepted again unchanged.
   */
  forget(id: NodeId, stranger: boolean): readonly FeedChange[] {
    const author = this.#authors.get(id);
    if (author === undefined) return [];
    const floors = new Map(author.floors);
    for (const [store, { log }] of stranger ? [] : author.feeds) {
      const floor = floors.get(store);
      if (floor === undefined || isBefore(floor, log.head)) floors.set(store, { epoch: log.epoch, seq: log.lastSeq });
    }
    const changes = [...author.feeds.keys()].flatMap((store) => this.#drop(author, store));
    this.#authors.delete(id);
    if (floors.size === 0) return changes;
    keepNewest(this.#tombstones, id, { key: author.key, epoch: author.epoch, floors }, this.#limits.maxForgotten);
    return changes;
  }

  dropTombstone(id: NodeId): void {
    this.#tombstones.delete(id);
  }

  /** Returns the visible values of one feed. */
  values(id: NodeId, store: StoreName): ReadonlyMap<string, Value> | undefined {
    const feed = this.#authors.get(id)?.feeds.get(store);
    return feed === undefined || feed.dormant ? undefined : feed.document.values;
  }

  log(id: NodeId, store: StoreName): FeedLog | undefined {
    return this.#authors.get(id)?.feeds.get(store)?.log;
  }

  isDormant(id: NodeId, store: StoreName): boolean {
    return this.#authors.get(id)?.feeds.get(store)?.dormant === true;
  }

  /** Returns the position that a feed had when its author was forgotten. */
  floor(id: NodeId, store: StoreName): Position | undefined {
    return (this.#authors.get(id) ?? this.#tombstones.get(id))?.floors.get(store);
  }

  /** Returns whether a forgotten author is known to be alive again, so that even its unchanged feeds are wanted. */
  hasReturned(id: NodeId): boolean {
    const author = this.#authors.get(id);
    return author !== undefined && hasReturned(author);
  }

  quarantineOf(id: NodeId): Quarantine | undefined {
    return this.#quarantines.get(id);
  }

  quarantines(): Iterable<Quarantine> {
    return this.#quarantines.values();
  }

  fills(): Fill[] {
    return [
      { ...allFeedsCap, used: this.#totalBytes },
      { ...feedMemoryCap, used: this.#totalMemory },
    ];
  }

  *authors(): Generator<AuthorKey> {
    for (const author of this.#authors.values()) yield author.key;
  }

  *forgotten(): Generator<AuthorKey> {
    for (const tombstone of this.#tombstones.values()) yield tombstone.key;
  }

  get authorCount(): number {
    return this.#authors.size;
  }

  #admit(key: AuthorKey, now: number): Author {
    const tombstone = this.#tombstones.get(key.id);
    this.#tombstones.delete(key.id);
    const { envelopesPerSecond, envelopeBurst, repairBytesPerSecond, repairBytesBurst } = this.#limits;
    const author: Author = {
      key,
      epoch: tombstone?.epoch ?? 0,
      feeds: new Map(),
      floors: new Map(tombstone?.floors),
      allowance: fullBucket(envelopesPerSecond, envelopeBurst, now),
      repairs: fullBucket(repairBytesPerSecond, repairBytesBurst, now),
    };
    this.#authors.set(key.id, author);
    return author;
  }

  #drop(author: Author, store: StoreName): FeedChange[] {
    const feed = author.feeds.get(store);
    if (feed === undefined) return [];
    author.feeds.delete(store);
    this.#totalBytes -= feed.log.bytes;
    this.#totalMemory -= feed.document.memoryBytes;
    if (feed.dormant) return [];
    this.#digest.toggle(author.key.raw, feed.log.head.hash);
    const gone = [...feed.document.values].map(([key, previous]) => ({ key, value: undefined, previous }));
    return named(author.key.id, store, gone);
  }

  /** Returns whether `position` is outdated: below the feed's floor, or at the floor while the author is away. */
  #isPast(author: Author, store: StoreName, position: Position): boolean {
    const floor = author.floors.get(store);
    if (floor === undefined || !isAtOrBefore(position, floor)) return false;
    return isBefore(position, floor) || !hasReturned(author);
  }

  #beforeFirst(log: FeedLog): Uint8Array {
    return (log.at(log.firstSeq) as KeptEnvelope).previous;
  }
}

const fullBucket = (rate: number, capacity: number, now: number): TokenBucket =>
  new TokenBucket({ rate, capacity, tokens: capacity, now });

export function isBefore(a: Position, b: Position): boolean {
  return a.epoch < b.epoch || (a.epoch === b.epoch && a.seq < b.seq);
}

function isAtOrBefore(position: Position, floor: Position | undefined): boolean {
  return floor !== undefined && !isBefore(floor, position);
}

/** Returns whether one of the author's feeds has advanced past its floor. Only the author can have written that. */
function hasReturned(author: Author): boolean {
  for (const [store, { dormant }] of author.feeds) if (!dormant && author.floors.has(store)) return true;
  return false;
}

/** Returns the kept envelope that `envelope`, of the same feed and epoch, contradicts. */
function contradiction(log: FeedLog, envelope: Envelope): KeptEnvelope | undefined {
  const same = log.at(envelope.seq);
  if (same !== undefined) return sameBytes(same.hash, envelope.hash) ? undefined : same;
  if (envelope.seq === log.lastSeq + 1) {
    const last = log.at(log.lastSeq) as KeptEnvelope;
    return sameBytes(envelope.previous, last.hash) ? undefined : last;
  }
  if (envelope.seq === log.firstSeq - 1) {
    const first = log.at(log.firstSeq) as KeptEnvelope;
    return sameBytes(first.previous, envelope.hash) ? undefined : first;
  }
  return undefined;
}

export function named(author: NodeId, store: StoreName, changes: readonly EntryChange[]): FeedChange[] {
  return changes.map(({ key, value, previous }) => ({ author, store, key, value, previous }));
}
