/**
 * The trust boundary of the feeds: untrusted bytes produce a verdict, never an exception. envelope.ts defines the order
 * of the checks.
 */
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { NodeId, SignatureClaim } from '../../base/identity/node-id.ts';
import type { Emitter } from '../../base/runtime/emitter.ts';
import type { Sliced } from '../../base/runtime/slices.ts';
import type { AuthorKey, AuthorKeys } from './author-keys.ts';
import { type Fault, FeedDocument } from './document.ts';
import { copyEnvelope, type Envelope, readEnvelope, signedContent, verifySigned } from './envelope.ts';
import type { SyncSource } from './feed-sync.ts';
import type { FeedChange, StoreName } from './feeds.ts';
import type { FeedLimits } from './limits.ts';
import { accusedKey, equivocationProof, isProof, type Misbehaviour, verifyProof } from './proof.ts';
import type { Acceptance } from './replicas.ts';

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
  | 'invalid';

export interface Received extends Partial<FeedStoreEvents['head']> {
  /** What the network should do: forward the bytes, drop them silently, or drop them and penalise the sender. */
  readonly verdict: 'accept' | 'ignore' | 'reject';
  readonly outcome: Outcome;
  readonly reason?: string;
}

interface Checked {
  readonly author: AuthorKey;
  readonly envelope: Envelope;
  readonly about: FeedStoreEvents['head'];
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
  /** A peer has dropped the feeds of an author that this node still keeps. */
  forgottenByPeer: { readonly author: NodeId };
  /** Another process uses this node's identity. */
  ownFeedConflict: { readonly store: StoreName | undefined; readonly epoch: number; readonly seq: number };
}

export interface ReceivePolicy {
  /** Returns whether an author's envelopes are accepted. Default: all authors are allowed. */
  readonly allowed?: (author: NodeId) => boolean;
  /** Evicts a departed author to make room for a new one, and returns whether it did. Default: evicts none. */
  readonly makeRoom?: () => boolean;
  /** Verifies a signature. Default: Node.js verifies each one. Simulated nodes use this to share their results. */
  readonly verify?: ((claim: SignatureClaim) => boolean) | undefined;
}

interface ReceiverParts extends SyncSource {
  readonly mesh: Uint8Array;
  readonly limits: FeedLimits;
  readonly keys: AuthorKeys;
  readonly events: Emitter<FeedStoreEvents>;
  onChanges(changes: readonly FeedChange[]): void;
}

export class FeedReceiver {
  /** Counts by outcome. Refusals are counted by reason, as `refused: reason`. */
  readonly counters = new Map<string, number>();
  readonly #parts: ReceiverParts;
  readonly #policy: ReceivePolicy;
  /** The feeds for which a large snapshot is being parsed. */
  readonly #reading = new Set<string>();

  constructor(parts: ReceiverParts, policy: ReceivePolicy) {
    this.#parts = parts;
    this.#policy = policy;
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
    if (isProof(bytes) || bytes.length <= this.#parts.limits.maxDeltaBytes)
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
    const read = yield* FeedDocument.fromSnapshotInSlices(envelope.payload, this.#parts.limits);
    this.#reading.delete(feed);
    return this.#counted(this.#refusal(checked, now(), false) ?? this.#accept(checked, now(), false, read));
  }

  #counted(received: Received): Received {
    const label = received.outcome === 'refused' ? `refused: ${received.reason}` : received.outcome;
    this.counters.set(label, (this.counters.get(label) ?? 0) + 1);
    return received;
  }

  /** Runs all checks up to the signature. Returns the checked envelope of another author, or a final result. */
  #check(bytes: Uint8Array, now: number, paced: boolean): Checked | Received {
    if (bytes.length > this.#parts.limits.maxSnapshotBytes) return invalid('size');
    const envelope = readEnvelope(bytes, this.#parts.mesh);
    if (envelope === 'version') return { verdict: 'ignore', outcome: 'refused', reason: 'version' };
    if (typeof envelope === 'string') return invalid(envelope);
    if (envelope.kind === 'delta' && bytes.length > this.#parts.limits.maxDeltaBytes) return invalid('size');
    const author = this.#parts.keys.get(envelope.authorKey);
    const about = { author: author.id, store: envelope.store, epoch: envelope.epoch, seq: envelope.seq };
    if (author.id === this.#parts.ownKey.id) return { ...this.#receiveOwn(envelope), ...about };
    if (this.#policy.allowed?.(author.id) === false)
      return { verdict: 'ignore', outcome: 'refused', reason: 'not allowed', ...about };
    const early = this.#refusal({ author, envelope, about }, now, paced);
    if (early !== undefined) return early;
    if (!this.#isSigned(envelope, author)) return { ...invalid('signature'), ...about };
    return { author, envelope: owned(envelope), about };
  }

  #isSigned(envelope: Envelope, author: AuthorKey): boolean {
    if (this.#policy.verify === undefined) return verifySigned(envelope, author.key);
    const { bytes, payloadHash, signature } = envelope;
    return this.#policy.verify({ signer: author.id, bytes: signedContent(bytes, payloadHash), signature });
  }

  #refusal({ author, envelope, about }: Checked, now: number, paced: boolean): Received | undefined {
    const early = this.#parts.replicas.beforeSignature(author.id, envelope, now, !paced);
    if (early === 'rate') return { verdict: 'ignore', outcome: 'refused', reason: 'rate', ...about };
    return early && { verdict: 'ignore', outcome: early, ...about };
  }

  #accept({ author, envelope, about }: Checked, now: number, paced: boolean, read?: FeedDocument | Fault): Received {
    this.#parts.replicas.charge(author.id, envelope.bytes.length, now, !paced);
    let accepted = this.#parts.replicas.accept(author, envelope, now, read);
    if (accepted.outcome === 'full' && this.#policy.makeRoom?.() === true)
      accepted = this.#parts.replicas.accept(author, envelope, now, read);
    return { ...this.#conclude({ author, envelope, about }, accepted, now), ...about };
  }

  #conclude({ author, envelope, about }: Checked, accepted: Acceptance, now: number): Received {
    switch (accepted.outcome) {
      case 'applied':
        this.#parts.onChanges(accepted.changes);
        this.#parts.events.emit('head', about);
        return { verdict: 'accept', outcome: 'applied' };
      case 'gap':
        // The signature is valid, so forward the envelope. Other nodes may have the one that is missing here.
        return { verdict: 'accept', outcome: 'gap' };
      case 'stale':
        return { verdict: 'ignore', outcome: 'stale' };
      case 'refused':
        return { verdict: 'ignore', outcome: 'refused', reason: accepted.reason };
      case 'full':
        this.#parts.events.emit('full', { author: author.id });
        return { verdict: 'ignore', outcome: 'refused', reason: 'authors' };
      case 'equivocation': {
        const other = readEnvelope(accepted.other.bytes, this.#parts.mesh) as Envelope;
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
    if (envelope.epoch < this.#parts.ownEpoch) return { verdict: 'ignore', outcome: 'stale' };
    const log = this.#parts.own.get(envelope.store)?.log;
    if (envelope.epoch === this.#parts.ownEpoch && log !== undefined) {
      const kept = log.at(envelope.seq);
      if (kept !== undefined && sameBytes(kept.hash, envelope.hash)) return { verdict: 'ignore', outcome: 'duplicate' };
      if (envelope.seq < log.firstSeq) return { verdict: 'ignore', outcome: 'stale' };
    }
    if (!verifySigned(envelope, this.#parts.ownKey.key)) return invalid('signature');
    this.#parts.events.emit('ownFeedConflict', { store: envelope.store, epoch: envelope.epoch, seq: envelope.seq });
    return { verdict: 'accept', outcome: 'ownFeedConflict' };
  }

  #receiveProof(bytes: Uint8Array, now: number): Received {
    // A long proof costs as much as a large snapshot, so verify it only if it would change something.
    if (bytes.length > this.#parts.limits.maxDeltaBytes) {
      const { id } = this.#parts.keys.get(accusedKey(bytes));
      const ineffective = id === this.#parts.ownKey.id ? undefined : this.#parts.replicas.whyIneffective(id, now);
      if (ineffective !== undefined) return ineffectiveProof(ineffective, id);
    }
    const proof = verifyProof(bytes, this.#parts.mesh, this.#parts.keys, this.#parts.limits);
    if (typeof proof === 'string') return invalid(`proof: ${proof}`);
    const author = proof.author.id;
    if (author === this.#parts.ownKey.id) {
      this.#parts.events.emit('ownFeedConflict', { store: undefined, epoch: this.#parts.ownEpoch, seq: 0 });
      return { verdict: 'accept', outcome: 'ownFeedConflict', author };
    }
    if (this.#policy.allowed?.(author) === false)
      return { verdict: 'ignore', outcome: 'refused', reason: 'not allowed', author };
    const done = this.#quarantine(proof.author, proof.misbehaviour, new Uint8Array(bytes), 'proof received', now);
    return done === 'done' ? { verdict: 'accept', outcome: 'proof', author } : ineffectiveProof(done, author);
  }

  #quarantine(
    author: AuthorKey,
    misbehaviour: Misbehaviour,
    proof: Uint8Array | undefined,
    reason: string,
    now: number,
  ): 'done' | 'known' | 'stranger' {
    const changes = this.#parts.replicas.quarantine(author, proof, now);
    if (typeof changes === 'string') return changes;
    this.#parts.onChanges(changes);
    this.#parts.events.emit('quarantined', { author: author.id, misbehaviour, proof, reason });
    return 'done';
  }
}

function invalid(reason: string): Received {
  return { verdict: 'reject', outcome: 'invalid', reason };
}

function ineffectiveProof(why: 'known' | 'stranger', author: NodeId): Received {
  if (why === 'known') return { verdict: 'ignore', outcome: 'duplicate', author };
  return { verdict: 'ignore', outcome: 'refused', reason: 'proof against a stranger', author };
}

/** Copies the envelope if it is a view into a larger buffer, such as a read chunk, which it would keep alive. */
function owned(envelope: Envelope): Envelope {
  return envelope.bytes.byteLength === envelope.bytes.buffer.byteLength ? envelope : copyEnvelope(envelope);
}
