/**
 * The source's side of `/quorate/part/1`. It sends a subscriber, which holds only part of the feeds, the feeds that it
 * requests and all later updates to them. The messages are those of sync-wire.ts.
 *
 * The subscriber sends `heads` to request feeds from given positions. A new position for a feed replaces the old one,
 * and the highest possible position unsubscribes. A key of zeros stands for all authors. The source answers each
 * `heads` with the missing envelopes, and then `end`. It validates and broadcasts the subscriber's own envelopes.
 *
 * Pending data is tracked per feed, not per envelope, so a slow reader costs no extra memory.
 */

import { asError } from '../../base/errors.ts';
import { type NodeId, nodeIdFromPublicKey } from '../../base/identity/node-id.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';
import { maxProofBytes } from '../../crdt/feeds/proof.ts';
import type { Position } from '../../crdt/feeds/replicas.ts';
import { channelDuplex } from '../../p2p/channels/channel-duplex.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import { decodeSync, encodeSync, type SyncMessage } from './sync-wire.ts';

export const partProtocol = '/quorate/part/1';
/** The key that stands for all authors. No author can have it, because it yields no acceptable signature. */
export const anybody = new Uint8Array(32);
/** The most feeds that one subscriber may request: four for each node of the largest mesh. */
const maxNamed = 4 * 1024;
/** The positions of departed authors are dropped each time a subscriber's table has grown by this many. */
const pruneEvery = 256;

export interface SubscriptionsParts {
  readonly store: FeedStore;
  readonly network: Network;
  /** Returns whether the peer may make a request now. */
  allows(peer: NodeId): boolean;
  /** Charges the peer for bytes that were sent to it or received from it. */
  onCost(peer: NodeId, length: number): void;
  /** Processes an envelope from the peer, and forwards a subscriber's. Returns false if no honest peer would send it. */
  take(bytes: Uint8Array, from: NodeId): Promise<boolean>;
  onViolation(peer: NodeId, reason: string): void;
  onError(error: unknown, peer: NodeId): void;
}

export class Subscriptions {
  readonly #subscribers = new Set<Subscriber>();
  readonly #unsubscribe: readonly (() => void)[];
  #hasStopped = false;

  /** Registers the protocol handler, so that peers can subscribe. */
  constructor(parts: SubscriptionsParts) {
    const { store, network } = parts;
    const maxFrameBytes = 1 + maxProofBytes(store.limits);
    network.handle(partProtocol, { maxFrameBytes, maxInboundPerPeer: 2 }, (channel) => {
      if (this.#hasStopped) {
        channel.abort(new Error('This node is stopping.'));
        return;
      }
      const subscriber = new Subscriber(parts, channel);
      this.#subscribers.add(subscriber);
      void subscriber.run().finally(() => this.#subscribers.delete(subscriber));
    });
    const notify = (author: NodeId, name: StoreName): void => {
      for (const subscriber of this.#subscribers) subscriber.onHead(author, name);
    };
    this.#unsubscribe = [
      store.on('head', ({ author, store: name }) => notify(author, name)),
      // For a quarantined author, the proof is sent instead of the feed.
      store.on('quarantined', ({ author }) => notify(author, 'members')),
    ];
  }

  /** Returns the subscribers, whose connections must stay open. */
  peers(): NodeId[] {
    return [...this.#subscribers].map(({ channel }) => channel.peer);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    for (const { channel } of this.#subscribers) void channel.close();
  }
}

class Subscriber {
  readonly channel: Channel;
  readonly #parts: SubscriptionsParts;
  readonly #whole = new Set<StoreName>();
  /** The peer's position in each feed that it requested or was sent. */
  readonly #positions = new Map<string, Position>();
  readonly #due = new Map<string, readonly [author: NodeId, store: StoreName]>();
  #pruneAt = pruneEvery;
  #endsOwed = 0;
  #isSending = false;

  constructor(parts: SubscriptionsParts, channel: Channel) {
    this.#parts = parts;
    this.channel = channel;
  }

  /** Resolves when the channel has ended. */
  async run(): Promise<void> {
    const { channel } = this;
    try {
      for await (const frame of channelDuplex(channel).source) {
        const problem = await this.#handle(decodeSync(frame));
        if (problem === undefined) continue;
        this.#parts.onViolation(channel.peer, problem);
        channel.abort(new Error(`Protocol violation: ${problem}.`));
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Usually the channel has ended. The peer will subscribe again, here or at another node. */
  #fail(error: unknown): void {
    if (!this.channel.closed) this.#parts.onError(error, this.channel.peer);
    this.channel.abort(asError(error));
  }

  onHead(author: NodeId, store: StoreName): void {
    const name = `${author}/${store}`;
    // The peer has its own feeds.
    if (author === this.channel.peer || !(this.#whole.has(store) || this.#positions.has(name))) return;
    this.#due.set(name, [author, store]);
    this.#send();
  }

  /** Handles a message. Returns the violation, if it is one. */
  async #handle(message: SyncMessage | string): Promise<string | undefined> {
    const { allows, onCost, take } = this.#parts;
    const { peer } = this.channel;
    if (typeof message === 'string') return message;
    if (message.type === 'envelope') {
      onCost(peer, message.bytes.length);
      return (await take(message.bytes, peer)) ? undefined : 'invalid envelope';
    }
    if (message.type !== 'heads') return `unexpected ${message.type}`;
    const { maxAuthors, maxForgotten } = this.#parts.store.limits;
    if (message.authors.length > maxAuthors + maxForgotten + 1) return 'too many authors';
    if (!allows(peer)) this.channel.abort(new Error('Too many requests.'));
    else {
      this.#onHeads(message);
      if (this.#positions.size > maxNamed + maxAuthors) return 'too many feeds';
      this.#endsOwed += 1;
      this.#send();
    }
    return undefined;
  }

  #onHeads({ authors }: Extract<SyncMessage, { type: 'heads' }>): void {
    const { store } = this.#parts;
    for (const { key, heads } of authors) {
      const isAnybody = key.every((byte) => byte === 0);
      const author = isAnybody ? undefined : nodeIdFromPublicKey(key);
      for (const { store: name, epoch, seq } of heads) {
        if (author === undefined) {
          if (this.#whole.has(name)) continue; // Each repeat would cost a pass over all authors.
          this.#whole.add(name);
          for (const each of store.authors(name)) this.onHead(each, name);
        } else {
          this.#positions.set(`${author}/${name}`, { epoch, seq });
          this.onHead(author, name);
        }
      }
    }
  }

  /** Drops the positions of feeds that no longer exist in whole stores. Each member that ever joined would leave one. */
  #prune(): void {
    for (const name of this.#positions.keys()) {
      const [author, feed] = name.split('/') as [NodeId, StoreName];
      if (this.#whole.has(feed) && this.#parts.store.head(author, feed) === undefined) this.#positions.delete(name);
    }
    this.#pruneAt = this.#positions.size + pruneEvery;
  }

  #send(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    this.#sendAll().catch((error: unknown) => this.#fail(error));
  }

  async #sendAll(): Promise<void> {
    const { store, onCost } = this.#parts;
    const { channel } = this;
    await undefined; // Yield, so that changes from the same synchronous code are sent together.
    while (!channel.closed && (this.#due.size > 0 || this.#endsOwed > 0)) {
      for (const [name, [author, feed]] of this.#due) {
        this.#due.delete(name);
        const head = store.head(author, feed);
        const envelopes = store.envelopesAfter(author, feed, this.#positions.get(name));
        if (head !== undefined && envelopes.length > 0) this.#positions.set(name, head);
        if (this.#positions.size >= this.#pruneAt) this.#prune();
        for (const bytes of envelopes) {
          onCost(channel.peer, bytes.length);
          if (!channel.send(encodeSync({ type: 'envelope', bytes }))) await channel.drained();
        }
      }
      for (; this.#endsOwed > 0; this.#endsOwed--) channel.send(encodeSync({ type: 'end' }));
    }
    // Clear the flag in the same step as the last check. A change that came in between would not be sent.
    this.#isSending = false;
  }
}
