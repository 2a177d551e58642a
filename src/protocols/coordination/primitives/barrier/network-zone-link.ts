/** The link between the nodes of a zone. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { PeerChannels } from '../../../../p2p/channels/peer-channels.ts';
import type { Network } from '../../../../p2p/network.ts';
import { ownerOf } from '../../../sharing/owner.ts';
import { maxZoneMessageBytes } from './zone-frames.ts';

export const zoneProtocol = '/quorate/barrier/1';

/** Rate limit per peer. The burst allows a thousand participants on one node to arrive together. */
const burstMessages = 2_000;
const messagesPerSecond = 500;
/**
 * Bytes buffered while a channel opens or the peer is slow. If a message is dropped, its participant contacts the
 * validators directly.
 */
const maxQueuedBytes = 1 << 20;

export interface ZoneReceiver {
  /** `from` is authenticated, but the bytes must still be validated. */
  onMessage(from: NodeId, bytes: Uint8Array): void;
  /** The node is unreachable. Messages sent to it may be lost. */
  onGone(node: NodeId): void;
}

export class NetworkZoneLink {
  readonly self: NodeId;
  readonly #zonePeers: () => readonly NodeId[];
  readonly #channels: PeerChannels;
  #receiver: ZoneReceiver | undefined;

  /**
   * Must be called before the network starts. `zonePeers` returns the live nodes of this node's zone. Without
   * `ensureConnected`, only nodes that are already connected can be reached.
   */
  constructor(
    network: Network,
    clock: Clock,
    zonePeers: () => readonly NodeId[],
    ensureConnected?: (peer: NodeId, signal: AbortSignal) => Promise<void>,
  ) {
    this.self = network.self;
    this.#zonePeers = zonePeers;
    this.#channels = new PeerChannels({
      network,
      clock,
      ensureConnected,
      maxQueuedBytes,
      protocol: zoneProtocol,
      maxFrameBytes: maxZoneMessageBytes,
      shared: true,
      allowance: { perSecond: messagesPerSecond, burst: burstMessages },
      drops: 'new',
      onFrame: (from, bytes) => this.#receiver?.onMessage(from, bytes),
      onClosed: (peer) => this.#receiver?.onGone(peer),
      onUnreachable: (peer) => this.#receiver?.onGone(peer),
    });
  }

  get counters(): PeerChannels['counters'] {
    return this.#channels.counters;
  }

  /**
   * Returns the live node that aggregates this zone's arrivals at the barrier. Nodes with different membership views
   * may briefly disagree.
   */
  aggregator(barrier: string): NodeId {
    return ownerOf(barrier, new Set([this.self, ...this.#zonePeers()])) ?? this.self;
  }

  /** Sends on a best-effort basis. Returns false if the message certainly will not arrive. */
  send(to: NodeId, bytes: Uint8Array): boolean {
    return this.#channels.send(to, bytes);
  }

  listen(receiver: ZoneReceiver): void {
    this.#receiver = receiver;
  }

  stop(): void {
    this.#channels.stop();
    this.#receiver = undefined;
  }
}
