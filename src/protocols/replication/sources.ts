/**
 * The subscriber's side of `/quorate/part/1`, for a node that holds only part of the feeds. Its sources send it that
 * part and all updates to it, and it sends them its own writes. subscriptions.ts describes the protocol.
 *
 * Intuition: envelopes are signed by their authors, so a source cannot forge data, but it could withhold some. So a
 * node has one more source than may be malicious. It subscribes to them in turn, and each sends only what is still
 * missing. If no member with all feeds is reachable, as in an isolated zone, partial nodes serve each other.
 */

import { isOneOf } from '../../base/catching.ts';
import { asError } from '../../base/errors.ts';
import { type NodeId, publicKeyFromNodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { Deadline } from '../../base/runtime/waiting.ts';
import { bucketCount, bucketOf } from '../../crdt/feeds/digest.ts';
import { storeNames } from '../../crdt/feeds/envelope.ts';
import type { RemoteAuthor } from '../../crdt/feeds/feed-sync.ts';
import { channelDuplex } from '../../p2p/channels/channel-duplex.ts';
import type { Channel } from '../../p2p/network.ts';
import { connectionLost, unanswered } from '../../p2p/network-errors.ts';
import type { HeldPart } from './held-part.ts';
import { anybody, partProtocol, type SubscriptionsParts } from './subscriptions.ts';
import { decodeSync, encodeSync } from './sync-wire.ts';

export interface SourceChoice {
  /** The desired number of sources. */
  readonly count: number;
  /** Returns whether the peer is known to hold all feeds. */
  holdsAll(peer: NodeId): boolean;
  /** Returns whether the peer may be unreachable. Such a source is replaced as soon as there is an alternative. */
  isDoubted(peer: NodeId): boolean;
  /** Returns the smoothed round-trip time, if it is measured. */
  rttMs(peer: NodeId): number | undefined;
  /** Connects to a member that holds all feeds and is not in `others`. Returns false if none exists or answers. */
  connect(others: ReadonlySet<NodeId>): Promise<boolean>;
}

export interface SourcesParts extends Omit<SubscriptionsParts, 'allows' | 'onCost'> {
  readonly clock: Clock;
  readonly part: HeldPart;
  readonly choice: SourceChoice;
}

/** How long a source may be silent while it has an unfinished request. */
const idleTimeoutMs = 5_000;
/** How long a new source may delay the subscription to the next one. A malicious source would never finish. */
const headStartMs = 10_000;
/** How often to look for better sources. Lost sources are replaced immediately. */
const reconcileMs = 5_000;
/** The delay before retrying a peer that failed as a source. */
const backoffMs = 2_000;
/** The round trip assumed for a peer that has no measurement. */
const unmeasuredMs = 60_000;
const allBuckets: ReadonlySet<number> = new Set(Array.from({ length: bucketCount }, (_, bucket) => bucket));

interface Source {
  readonly channel: Channel;
  /** When the subscription started, from `clock.now()`. */
  readonly since: number;
  /** The number of requests that the source has not finished answering. */
  owed: number;
  readonly silence: { timer: Timer | undefined };
}

export class Sources {
  readonly #parts: SourcesParts;
  readonly #sources = new Map<NodeId, Source>();
  readonly #backingOff = new Map<NodeId, Timer>();
  /** For each peer, the promise that the callers of `caughtUp` share. */
  readonly #awaited = new Map<NodeId, PromiseWithResolvers<void>>();
  readonly #unsubscribe: readonly (() => void)[];
  #opening: NodeId | undefined;
  #isConnecting = false;
  #round: Timer | undefined;
  #hasStopped = false;

  constructor(parts: SourcesParts) {
    const { network, part } = parts;
    this.#parts = parts;
    this.#unsubscribe = [
      network.on('peer:connected', () => this.reconcile()),
      network.on('peer:disconnected', ({ peer }) => this.#onDisconnected(peer)),
      part.onChange((nodes) => this.#onPartChange(nodes)),
    ];
  }

  start(): void {
    this.reconcile();
    this.#round = this.#parts.clock.after(reconcileMs, () => this.start());
  }

  /** Returns the current sources, whose connections must stay open. */
  peers(): NodeId[] {
    return [...this.#sources.keys()];
  }

  /** The number of sources with unfinished requests, or 1 if there is no source. */
  get behind(): number {
    const owing = [...this.#sources.values()].filter(({ owed }) => owed > 0).length;
    return owing + (this.#sources.size === 0 ? 1 : 0);
  }

  /** Sends an envelope to all sources, which forward it. */
  send(bytes: Uint8Array): void {
    for (const { channel } of this.#sources.values()) channel.send(encodeSync({ type: 'envelope', bytes }));
  }

  /** Resolves when any source has sent everything. Rejects if the connection to `peer` is lost first. */
  caughtUp(peer: NodeId): Promise<void> {
    if ([...this.#sources.values()].some(({ owed }) => owed === 0)) return Promise.resolve();
    if (this.#hasStopped || !this.#parts.network.isConnected(peer)) return Promise.reject(connectionLost(peer));
    const { promise } = this.#awaited.getOrInsertComputed(peer, () => Promise.withResolvers());
    this.reconcile();
    return promise;
  }

  /** Closes all channels, after sending the queued writes. */
  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#round?.cancel();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    for (const timer of this.#backingOff.values()) timer.cancel();
    for (const [peer, { reject }] of this.#awaited) reject(connectionLost(peer));
    for (const { channel, silence } of this.#sources.values()) {
      silence.timer?.cancel();
      await channel.close();
    }
  }

  /** Drops sources for which there are better ones, and adds a source if one is missing. */
  reconcile(): void {
    const { choice, clock } = this.#parts;
    if (this.#hasStopped) return;
    const all = [...this.#sources.keys()];
    const whole = all.filter((peer) => choice.holdsAll(peer));
    if (whole.length > 0) for (const peer of all) if (!whole.includes(peer)) this.#leave(peer);
    // Let a new source finish first, so that the next one sends only what is still missing.
    const isAwaited = ({ owed, since }: Source): boolean => owed > 0 && clock.now() - since < headStartMs;
    if (this.#opening !== undefined || [...this.#sources.values()].some(isAwaited)) return;
    const next = this.#next(true) ?? (whole.length === 0 ? this.#next(false) : undefined);
    const doubted = whole.find((peer) => choice.isDoubted(peer));
    const isBetter = next !== undefined && doubted !== undefined && !choice.isDoubted(next);
    if (isBetter) this.#leave(doubted);
    if (whole.length >= choice.count && !isBetter) return;
    if (next !== undefined) void this.#open(next);
    if (next === undefined || !choice.holdsAll(next)) void this.#connect();
  }

  /** Returns the nearest neighbour that could become a source. */
  #next(holdsAll: boolean): NodeId | undefined {
    const { network, choice } = this.#parts;
    const distance = (peer: NodeId): number =>
      (choice.rttMs(peer) ?? unmeasuredMs) + (choice.isDoubted(peer) ? 2 * unmeasuredMs : 0);
    const isFree = (peer: NodeId): boolean => !this.#sources.has(peer) && !this.#backingOff.has(peer);
    const peers = network.peers().filter((peer) => isFree(peer) && choice.holdsAll(peer) === holdsAll);
    return peers.sort((a, b) => distance(a) - distance(b))[0];
  }

  async #connect(): Promise<void> {
    if (this.#isConnecting) return;
    this.#isConnecting = true;
    const others = new Set([...this.#sources.keys(), ...this.#backingOff.keys()]);
    const isConnected = await this.#parts.choice.connect(others);
    this.#isConnecting = false;
    if (isConnected) this.reconcile();
  }

  async #open(peer: NodeId): Promise<void> {
    const { network, clock } = this.#parts;
    this.#opening = peer;
    let channel: Channel | undefined;
    try {
      using deadline = new Deadline(clock, idleTimeoutMs, () => unanswered(peer, 'it opened no channel in time'));
      channel = await network.open(peer, partProtocol, { signal: deadline.signal });
      this.#opening = undefined; // Clear it now, because `#listen` runs until the channel ends.
      if (this.#hasStopped) channel.abort(new Error('This node is stopping.'));
      else await this.#listen(channel);
    } catch (error) {
      if (channel?.closed !== true && !isOneOf(error, 'PEER_UNREACHABLE', 'STOPPED')) this.#parts.onError(error, peer);
      channel?.abort(asError(error));
    }
    // Try another peer now, and this one again later.
    if (this.#opening === peer) this.#opening = undefined;
    if (this.#hasStopped) return;
    this.#backOff(peer);
    this.reconcile();
  }

  /** Requests all held feeds, and processes the replies until the channel ends. */
  async #listen(channel: Channel): Promise<void> {
    const { store, clock, take, onViolation } = this.#parts;
    const { peer } = channel;
    const source: Source = { channel, since: clock.now(), owed: 0, silence: { timer: undefined } };
    this.#sources.set(peer, source);
    try {
      this.#ask(source, this.#wanted());
      for (const name of storeNames) {
        for (const bytes of store.envelopesAfter(store.self, name, undefined)) {
          channel.send(encodeSync({ type: 'envelope', bytes }));
        }
      }
      for await (const frame of channelDuplex(channel).source) {
        const message = decodeSync(frame);
        if (source.owed > 0) this.#restartSilenceTimer(source);
        if (typeof message !== 'string' && message.type === 'envelope' && (await take(message.bytes, peer))) continue;
        if (typeof message !== 'string' && message.type === 'end' && source.owed > 0) this.#onEnd(source);
        else {
          onViolation(peer, 'invalid message from a source');
          channel.abort(new Error('Protocol violation: invalid message from a source.'));
        }
      }
    } finally {
      source.silence.timer?.cancel();
      if (this.#sources.get(peer) === source) this.#sources.delete(peer);
    }
  }

  #ask(source: Source, authors: readonly RemoteAuthor[]): void {
    source.owed += 1;
    this.#restartSilenceTimer(source);
    source.channel.send(encodeSync({ type: 'heads', buckets: new Set(), authors }));
  }

  #restartSilenceTimer({ channel, silence }: Source): void {
    silence.timer?.cancel();
    silence.timer = this.#parts.clock.after(idleTimeoutMs, () => channel.abort(new Error('The source went silent.')));
  }

  #onEnd(source: Source): void {
    source.owed -= 1;
    if (source.owed > 0) return;
    source.silence.timer?.cancel();
    for (const { resolve } of this.#awaited.values()) resolve();
    this.#awaited.clear();
    this.reconcile();
  }

  #onPartChange(nodes: readonly NodeId[]): void {
    const keys = nodes.map((node) => publicKeyFromNodeId(node) as Uint8Array);
    const isMeant = ({ key }: RemoteAuthor): boolean => keys.some((other) => Buffer.compare(other, key) === 0);
    const wanted = nodes.length === 0 ? this.#wanted() : this.#positions(new Set(keys.map(bucketOf))).filter(isMeant);
    for (const source of this.#sources.values()) this.#ask(source, wanted);
  }

  /** Returns the positions of all held feeds. Other feeds are omitted, because only whole stores are sent unasked. */
  #wanted(): RemoteAuthor[] {
    const isWanted = ({ epoch }: { readonly epoch: number }): boolean => epoch < Number.MAX_SAFE_INTEGER;
    const positions = this.#positions(allBuckets).map((author) => ({
      ...author,
      heads: author.heads.filter(isWanted),
    }));
    const heads = [...this.#parts.part.whole].map((store) => ({ store, epoch: 0, seq: 0, hash: new Uint8Array(0) }));
    return [...positions, { key: anybody, quarantined: false, heads }];
  }

  /** Returns the summary of the buckets, without this node and without quarantined authors. */
  #positions(buckets: ReadonlySet<number>): RemoteAuthor[] {
    const own = publicKeyFromNodeId(this.#parts.store.self) as Uint8Array;
    const isOther = ({ key, quarantined }: RemoteAuthor): boolean => !quarantined && Buffer.compare(key, own) !== 0;
    return this.#parts.store.summary(buckets).filter(isOther);
  }

  #onDisconnected(peer: NodeId): void {
    this.#leave(peer);
    this.#awaited.get(peer)?.reject(connectionLost(peer));
    this.#awaited.delete(peer);
    this.reconcile();
  }

  #leave(peer: NodeId): void {
    const source = this.#sources.get(peer);
    this.#sources.delete(peer);
    source?.channel.abort(new Error('This node switched to another source.'));
  }

  #backOff(peer: NodeId): void {
    this.#backingOff.get(peer)?.cancel();
    const wake = (): void => {
      this.#backingOff.delete(peer);
      this.reconcile();
    };
    this.#backingOff.set(peer, this.#parts.clock.after(backoffMs, wake));
  }
}
