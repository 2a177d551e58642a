/**
 * Exchanges of feeds with neighbours. Either side may start one, and both then send what the other lacks.
 * Nothing is sent periodically. Envelopes that are new to this node are forwarded.
 */

import { messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import { Deadline, within } from '../../base/runtime/waiting.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import { maxProofBytes } from '../../crdt/feeds/proof.ts';
import { Allowances } from '../../p2p/limits/allowance.ts';
import { misbehaviourBanMs, Reputation } from '../../p2p/limits/reputation.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import { connectionLost } from '../../p2p/network-errors.ts';
import { Exchange, idleMs, SyncViolation } from './exchange.ts';
import { SyncScheduler, type Urgency } from './sync-scheduler.ts';
import { syncProtocol } from './sync-wire.ts';

/** The neighbours that `stop` syncs the last values to. Several, because one may be leaving too. */
const finalSyncPeers = 3;
/** How long `stop` waits for them. It must not hang on a slow peer. */
const finalSyncMs = 1_000;
/** The rate and burst of exchanges that one peer may start. An honest peer's scheduler stays below this. */
const servedPerSecond = 12;
const servedBurst = 24;
/** The rate and burst of bytes that one peer may transfer in exchanges. */
const servedBytesPerSecond = 4 * 1024 * 1024;
const servedBytesBurst = 128 * 1024 * 1024;
/** Up to this many new envelopes from an exchange are broadcast. More are offered to neighbours in exchanges. */
const maxRelayed = 64;

export type ReplicationLog = (
  level: 'debug' | 'warn',
  message: string,
  data: Readonly<Record<string, unknown>>,
) => void;

export interface ReplicationCounters {
  published: number;
  exchangesStarted: number;
  exchangesServed: number;
  /** Inbound exchanges that were refused because the peer exceeded its rate limit, or this node is stopping. */
  exchangesRefused: number;
  violations: number;
}

export interface ExchangesParts {
  readonly store: FeedStore;
  readonly network: Network;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly log: ReplicationLog;
  /** Default: `servedBytesPerSecond` and `servedBytesBurst`. */
  readonly servedBytes?: { readonly perSecond: number; readonly burst: number } | undefined;
  readonly counters: ReplicationCounters;
  readonly broadcast: (envelope: Uint8Array) => void;
}

export class Exchanges {
  readonly #parts: ExchangesParts;
  readonly #scheduler: SyncScheduler;
  /** For each neighbour, the promise that the callers of `completed` share. */
  readonly #awaited = new Map<NodeId, PromiseWithResolvers<void>>();
  readonly #reputation: Reputation;
  /** The rate limits per peer for exchanges that it starts, and for the bytes that it transfers. */
  readonly #exchangesFor: Allowances;
  readonly #bytesFor: Allowances;
  readonly #channels = new Set<Channel>();
  #stopping = false;

  /** Registers the protocol handler, so that peers can start exchanges. */
  constructor(parts: ExchangesParts) {
    const { store, network, clock, rng, servedBytes } = parts;
    this.#parts = parts;
    this.#scheduler = new SyncScheduler(clock, rng, (peer) => this.#exchangeWith(peer));
    this.#reputation = new Reputation(clock);
    this.#exchangesFor = new Allowances(clock, servedPerSecond, servedBurst);
    const { perSecond, burst } = servedBytes ?? { perSecond: servedBytesPerSecond, burst: servedBytesBurst };
    this.#bytesFor = new Allowances(clock, perSecond, burst);
    const maxFrameBytes = 1 + maxProofBytes(store.limits);
    network.handle(syncProtocol, { maxFrameBytes, maxInboundPerPeer: 2 }, (channel) => void this.#serve(channel));
  }

  get running(): number {
    return this.#scheduler.running;
  }

  /** Asks for an exchange with that neighbour, as soon as the intervals allow. */
  request(peer: NodeId, urgency: Urgency): void {
    if (this.#parts.network.isConnected(peer)) this.#scheduler.request(peer, urgency);
  }

  requestAll(except?: NodeId): void {
    for (const peer of this.#parts.network.peers()) if (peer !== except) this.request(peer, 'urgent');
  }

  /** Requests an exchange with the author, which certainly has its own feeds, or else with a random neighbour. */
  askFor(author: NodeId): void {
    const { network, rng } = this.#parts;
    const peers = network.peers();
    const peer = network.isConnected(author) ? author : peers[rng.below(Math.max(1, peers.length))];
    if (peer !== undefined) this.request(peer, 'urgent');
  }

  /** Returns whether the neighbour may request feeds now, and counts the request if so. */
  #allows(peer: NodeId): boolean {
    return this.#bytesFor.of(peer).left > 0 && this.#exchangesFor.of(peer).allows();
  }

  /** Resolves when an exchange with the neighbour has succeeded. Rejects if its connection is lost. */
  completed(peer: NodeId): Promise<void> {
    if (this.#stopping || !this.#parts.network.isConnected(peer)) {
      return Promise.reject(new QuorateError('PEER_UNREACHABLE', `${peer} is not connected.`, { peer }));
    }
    const { promise } = this.#awaited.getOrInsertComputed(peer, () => Promise.withResolvers());
    this.request(peer, 'urgent');
    return promise;
  }

  /** Drops the state of a neighbour whose connection is lost. */
  forget(peer: NodeId): void {
    this.#scheduler.drop(peer);
    this.#awaited.get(peer)?.reject(connectionLost(peer));
    this.#awaited.delete(peer);
  }

  /** Tries to sync the last values to a few neighbours, and then stops. */
  async stop(reason: QuorateError): Promise<void> {
    this.#stopping = true;
    this.#scheduler.stop();
    const peers = this.#parts.network.peers().slice(0, finalSyncPeers);
    const confirmed = peers.map((peer) => this.#exchangeWith(peer));
    if (confirmed.length > 0) await within(this.#parts.clock, finalSyncMs, Promise.all(confirmed));
    for (const { reject } of this.#awaited.values()) reject(reason);
    for (const channel of this.#channels) channel.abort(reason);
  }

  /** Runs one exchange, and returns the resulting digest for the scheduler. Never rejects. */
  async #exchangeWith(peer: NodeId): Promise<string> {
    const { store, log, counters } = this.#parts;
    counters.exchangesStarted += 1;
    try {
      await this.#run(await this.#open(peer), 'initiator');
      this.#awaited.get(peer)?.resolve();
      this.#awaited.delete(peer);
      return store.rootDigest().toHex();
    } catch (error) {
      log('debug', 'An exchange of feeds failed; it is tried again later.', { peer, error: messageOf(error) });
      // Retry explicitly. Otherwise only a probe's ack would trigger a retry, and not every neighbour is probed.
      this.request(peer, 'relaxed');
      return 'failed';
    }
  }

  async #open(peer: NodeId): Promise<Channel> {
    const { network, clock } = this.#parts;
    using deadline = new Deadline(clock, idleMs, () => new Error('No answer.'));
    return await network.open(peer, syncProtocol, { signal: deadline.signal });
  }

  async #serve(channel: Channel): Promise<void> {
    const { counters, log } = this.#parts;
    const { peer } = channel;
    if (this.#stopping || !this.#allows(peer)) {
      counters.exchangesRefused += 1;
      channel.abort(new Error('Too many exchanges.'));
      return;
    }
    counters.exchangesServed += 1;
    try {
      await this.#run(channel, 'responder');
    } catch (error) {
      log('debug', 'A peer’s exchange of feeds failed.', { peer, error: messageOf(error) });
    }
  }

  async #run(channel: Channel, role: 'initiator' | 'responder'): Promise<void> {
    const { store, clock } = this.#parts;
    const fresh: Uint8Array[] = [];
    this.#channels.add(channel);
    try {
      await new Exchange(channel, role, {
        store,
        clock,
        onCost: (length) => this.#bytesFor.of(channel.peer).take(length),
        onReceived: (received, envelope) => {
          if (received.outcome === 'applied' && fresh.length <= maxRelayed) fresh.push(envelope);
        },
      }).run();
    } catch (error) {
      if (error instanceof SyncViolation) this.#violated(channel.peer, error.message);
      throw error;
    } finally {
      this.#channels.delete(channel);
      this.#relay(role, channel.peer, fresh);
    }
  }

  /**
   * Forwards the new envelopes from an exchange, such as a new node's feeds or those from across a healed partition.
   * The responder does this, because the initiator is usually the new node itself.
   */
  #relay(role: 'initiator' | 'responder', peer: NodeId, fresh: readonly Uint8Array[]): void {
    if (fresh.length === 0 || this.#stopping) return;
    const { store, broadcast } = this.#parts;
    const large = fresh.some((envelope) => envelope.length > store.limits.maxDeltaBytes);
    if (large || (role === 'responder' && fresh.length > maxRelayed)) this.requestAll(peer);
    else if (role === 'responder') for (const envelope of fresh) broadcast(envelope);
  }

  #violated(peer: NodeId, reason: string): void {
    const { network, counters, log } = this.#parts;
    counters.violations += 1;
    log('warn', 'A peer violated the replication protocol. It is banned if this continues.', { peer, reason });
    if (this.#reputation.rejected(peer)) network.ban(peer, misbehaviourBanMs, `feeds: ${reason}`);
  }
}
