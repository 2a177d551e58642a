/**
 * Replication keeps the feeds of all nodes in sync. It drives a `FeedStore`, which decides what is accepted, over
 * a `Network`, which transfers the bytes.
 *
 * It has three mechanisms, from fastest to most reliable:
 * - Broadcast: this node's writes are published immediately on the mesh's topic, and other nodes forward them.
 * - Repair: a missing envelope, or a caller that waits for one, starts an exchange with a node that has it.
 * - Anti-entropy: two nodes compare heads and send each other what is missing. They do so on each new connection, and
 *   when the digest in a neighbour's probe acks keeps differing. Nothing is sent periodically.
 *
 * Envelopes that are too large to broadcast spread from neighbour to neighbour through exchanges.
 *
 * Call `new Replication` before `network.start` (it sets a handler and a topic) and `start` after it.
 */

import { messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import type { Received } from '../../crdt/feeds/feed-receiver.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';
import { isBefore, type Position } from '../../crdt/feeds/replicas.ts';
import { Allowances } from '../../p2p/limits/allowance.ts';
import type { Verdict } from '../../p2p/network.ts';
import { Exchanges, type ExchangesParts, type ReplicationCounters } from './exchanges.ts';
import { HeldEnvelopes } from './held-envelopes.ts';
import { PeerDigests } from './peer-digests.ts';
import { Publisher } from './publisher.ts';
import { Waiters } from './waiters.ts';

export interface ReplicationParts extends Omit<ExchangesParts, 'counters' | 'broadcast'> {
  readonly meshName: string;
}

/** How far behind this node may be, and why. */
export interface ReplicationLag {
  /** There are unsent writes, or envelopes that the network has not accepted yet. */
  readonly unsent: boolean;
  /** Envelopes that wait for an earlier one. */
  readonly held: number;
  readonly exchanges: number;
  /** Callers of `waitFor`. */
  readonly waiting: number;
  /** Neighbours whose digest differs from ours. */
  readonly differingPeers: number;
}

/** How long an early envelope waits for its predecessor. Gossip reaches 100 nodes in 50 ms, and reorders by less. */
const gapWaitMs = 25;
/** How long `waitFor` waits for the broadcast before it requests the envelope. About one gossip hop. */
const broadcastWaitMs = 10;
/** The interval at which `waitFor` repeats its request. A lost connection is detected by then. */
const waitRetryMs = 250;
/** The rate and burst of broadcasts with an unknown version that one neighbour may send. */
const unreadablePerSecond = 50;
const unreadableBurst = 1_000;
/** The most gaps tracked at a time. */
const maxGaps = 1024;

export class Replication {
  readonly topic: string;
  readonly counters: ReplicationCounters = {
    published: 0,
    exchangesStarted: 0,
    exchangesServed: 0,
    exchangesRefused: 0,
    violations: 0,
  };
  readonly #parts: ReplicationParts;
  readonly #publisher: Publisher;
  readonly #exchanges: Exchanges;
  readonly #digests: PeerDigests;
  readonly #held = new HeldEnvelopes();
  readonly #waiters = new Waiters();
  readonly #unreadableFrom: Allowances;
  readonly #gaps = new Map<string, { author: NodeId; store: StoreName; position: Position; from: NodeId }>();
  readonly #unsubscribe: (() => void)[];
  #gapTimer: Timer | undefined;
  /** The broadcast being validated. If it is a proof, the network forwards it, so it need not be published again. */
  #validating: Uint8Array | undefined;
  #draining = false;
  #stopped: Promise<void> | undefined;

  constructor(parts: ReplicationParts) {
    const { store, network, clock, rng } = parts;
    this.#parts = parts;
    this.topic = `/quorate/${parts.meshName}/feeds/1`;
    this.#unreadableFrom = new Allowances(clock, unreadablePerSecond, unreadableBurst);
    this.#publisher = new Publisher({ store, clock, send: (envelope) => this.#send(envelope) });
    this.#exchanges = new Exchanges({
      ...parts,
      counters: this.counters,
      broadcast: (envelope) => void this.#send(envelope),
    });
    const onDiffers = (peer: NodeId): void => this.#exchanges.request(peer, 'relaxed');
    this.#digests = new PeerDigests(clock, rng, store.rootDigest(), onDiffers);
    network.subscribe(this.topic, store.limits.maxDeltaBytes, (data, from) => this.#validate(data, from));
    this.#unsubscribe = [
      store.on('head', ({ author, store: name, epoch, seq }) => this.#onHead(author, name, { epoch, seq })),
      // A local write enters the digest only when it is flushed, which emits `head`.
      store.on('change', ([first]) => first?.author !== store.self && this.#digests.ownChanged(store.rootDigest())),
      store.on('quarantined', ({ proof }) => this.#onQuarantined(proof)),
      // Only the dialling side starts an exchange, so that a new connection costs just one.
      network.on('peer:connected', ({ peer, outbound }) => {
        if (outbound) this.#exchanges.request(peer, 'urgent');
      }),
      network.on('peer:disconnected', ({ peer }) => {
        this.#exchanges.forget(peer);
        this.#digests.drop(peer);
      }),
    ];
  }

  /** Starts publishing this node's writes, including those made so far. */
  start(): void {
    this.#publisher.start();
    this.#exchanges.requestAll();
  }

  /** Signs and sends the pending writes synchronously, so that `head` covers them. Cheap if there are none. */
  flushNow(store?: StoreName): void {
    if (store === undefined) this.#publisher.flushNow();
    else this.#publisher.flushStore(store);
  }

  /** Resolves when the network has accepted all writes so far. They may be batched for up to 100 ms. */
  settled(): Promise<void> {
    return this.#publisher.settled();
  }

  /** Sends the pending writes now, and resolves when the network has accepted them. */
  flush(): Promise<void> {
    return this.#publisher.flush();
  }

  /** Returns the 8-byte digest of all feed heads, for probe acks. */
  digest(): Uint8Array {
    return this.#parts.store.rootDigest();
  }

  /** Handles the digest from a neighbour's probe ack. */
  onPeerDigest(peer: NodeId, digest: Uint8Array): void {
    const { network } = this.#parts;
    if (this.#stopped === undefined && network.isConnected(peer)) this.#digests.heard(peer, digest);
  }

  /**
   * Resolves when an exchange with the neighbour has succeeded. This node then has all that the neighbour held, except
   * for writes made in the meantime. Rejects if the connection is lost.
   */
  exchanged(peer: NodeId): Promise<void> {
    return this.#exchanges.completed(peer);
  }

  /** Returns whether the local replica of a feed has reached `position`. */
  has(author: NodeId, store: StoreName, position: Position): boolean {
    const head = this.#parts.store.head(author, store);
    return head !== undefined && !isBefore(head, position);
  }

  /**
   * Resolves when the local replica of a feed has reached `position`. If no broadcast arrives, it asks the author
   * or a neighbour. Rejects with the signal's reason, or with `STOPPED`.
   */
  async waitFor(author: NodeId, store: StoreName, position: Position, signal: AbortSignal): Promise<void> {
    if (this.#stopped !== undefined) throw stopped();
    signal.throwIfAborted();
    if (author === this.#parts.store.self) this.#publisher.flushStore(store);
    if (this.has(author, store, position)) return;
    let timer: Timer | undefined;
    const ask = (): void => {
      this.#exchanges.askFor(author);
      timer = this.#parts.clock.after(waitRetryMs, ask);
    };
    timer = this.#parts.clock.after(broadcastWaitMs, ask);
    try {
      await this.#waiters.wait(author, store, position, signal);
    } finally {
      timer?.cancel();
    }
  }

  lag(): ReplicationLag {
    return {
      unsent: this.#parts.store.dirty || this.#publisher.sending > 0,
      held: this.#held.count,
      exchanges: this.#exchanges.running,
      waiting: this.#waiters.count,
      differingPeers: this.#digests.behind,
    };
  }

  /** Sends the last writes, tries to sync them to a few neighbours, and stops. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    await this.#publisher.flush();
    this.#publisher.stop();
    this.#digests.stop();
    this.#gapTimer?.cancel();
    await this.#exchanges.stop(stopped());
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#waiters.rejectAll(stopped());
  }

  async #send(bytes: Uint8Array): Promise<void> {
    const { network, store, log } = this.#parts;
    if (bytes.length > store.limits.maxDeltaBytes) {
      this.#exchanges.requestAll();
      return;
    }
    try {
      await network.publish(this.topic, bytes);
      this.counters.published += 1;
    } catch (error) {
      // Anti-entropy delivers it to all nodes later.
      log('debug', 'A broadcast failed; anti-entropy will repair it.', { error: messageOf(error) });
    }
  }

  #validate(data: Uint8Array, from: NodeId): Verdict {
    const { store, clock } = this.#parts;
    this.#validating = data;
    const received = store.receive(data, clock.now());
    this.#validating = undefined;
    if (received.outcome === 'gap') this.#onGap(received, data, from);
    // A neighbour may run a newer version, so unreadable envelopes are rejected only above a rate limit.
    if (received.reason === 'version' && !this.#unreadableFrom.of(from).allows()) return 'reject';
    return received.verdict;
  }

  /** Buffers an early envelope. If its predecessor does not arrive soon, requests it from the forwarding node. */
  #onGap({ author, store, epoch, seq }: Received, bytes: Uint8Array, from: NodeId): void {
    if (author === undefined || store === undefined || epoch === undefined || seq === undefined) return;
    this.#held.hold(author, store, epoch, seq, bytes);
    if (this.#gaps.size >= maxGaps) return;
    this.#gaps.set(`${author}/${store}`, { author, store, position: { epoch, seq }, from });
    this.#gapTimer ??= this.#parts.clock.after(gapWaitMs, () => this.#onGapTimer());
  }

  #onGapTimer(): void {
    this.#gapTimer = undefined;
    for (const { author, store, position, from } of this.#gaps.values()) {
      if (!this.has(author, store, position)) this.#exchanges.request(from, 'urgent');
    }
    this.#gaps.clear();
  }

  #onHead(author: NodeId, name: StoreName, position: Position): void {
    const { store, clock } = this.#parts;
    this.#digests.ownChanged(store.rootDigest());
    this.#waiters.reached(author, name, position);
    // Applying a held envelope calls this method again. The outer call continues with the next one.
    if (this.#draining) return;
    this.#draining = true;
    for (let { epoch, seq } = position; ; seq++) {
      const next = this.#held.take(author, name, epoch, seq + 1);
      if (next === undefined || store.receive(next, clock.now(), { paced: false }).outcome !== 'applied') break;
    }
    this.#draining = false;
  }

  #onQuarantined(proof: Uint8Array | undefined): void {
    this.#digests.ownChanged(this.#parts.store.rootDigest());
    if (proof === undefined || (this.#validating !== undefined && Buffer.compare(proof, this.#validating) === 0))
      return;
    void this.#send(proof);
  }
}

function stopped(): QuorateError {
  return new QuorateError('STOPPED', 'This node is stopping; its copies of the feeds are no longer updated.');
}
