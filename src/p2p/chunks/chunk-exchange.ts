/**
 * Moves chunks between peers by their hash: pages of the agreed state, and parts of large values and saved states.
 * The node that needs a chunk asks for it, and checks it. So nobody can push bytes at it, and nobody need be trusted.
 *
 * Each source has its own channel to a peer. Serving is paced here, and is not charged to the peer's `InboundBudget`:
 * a node that reads much still gets its commands through.
 */
import { pushable } from 'it-pushable';
import { keepNewest } from '../../base/collections/maps.ts';
import { stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { inSlices, type Sliced } from '../../base/runtime/slices.ts';
import { channelSink, mapping } from '../channels/channel-duplex.ts';
import type { Channel, Network } from '../network.ts';
import { ChunkFetch } from './chunk-fetch.ts';
import { ChunkLink } from './chunk-link.ts';
import { chunkProtocol, decodeRequest, encodeAnswer, type Hash, maxChunkBytes, maxWindow } from './frames.ts';

/** How long a peer that lied, failed or was slow is asked last, in milliseconds. */
const distrustMs = 30_000;
const maxDistrusted = 1_024;

export interface ExchangeParts {
  /** Names the chunks that this exchange serves and fetches. It is part of the protocol's name. */
  readonly source: string;
  readonly network: Pick<Network, 'self' | 'handle' | 'open'>;
  readonly clock: Clock;
  /** Default: only connected peers are asked. */
  readonly ensureConnected?: ((peer: NodeId, signal: AbortSignal) => Promise<void>) | undefined;
  /** Returns a chunk of at most 1 MiB for a peer. */
  readonly read: (hash: Hash, peer: NodeId) => Uint8Array | undefined;
  /** Called if `read` throws. */
  readonly onError: (error: unknown, where: string) => void;
}

export interface FetchOptions {
  /** In order of preference. This node is skipped. */
  readonly peers: readonly NodeId[];
  /** Called once for each chunk, after it was checked, in any order. If it throws, the fetch rejects. */
  readonly onChunk: (hash: Hash, chunk: Uint8Array) => void;
  /** Called when a peer answers that it does not have a chunk. If it throws, the fetch rejects. */
  readonly onLacking?: ((peer: NodeId) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export class ChunkExchange {
  readonly #parts: ExchangeParts;
  readonly #protocol: string;
  readonly #links = new Map<NodeId, ChunkLink>();
  readonly #served = new Set<Channel>();
  readonly #fetches = new Set<ChunkFetch>();
  /** Until when each peer is asked last. */
  readonly #distrusted = new Map<NodeId, number>();
  #hasStopped = false;

  /** Must be called before the network starts. */
  constructor(parts: ExchangeParts) {
    this.#parts = parts;
    this.#protocol = `${chunkProtocol}/${parts.source}`;
    const limits = { maxFrameBytes: 1 + maxChunkBytes, maxInboundPerPeer: 2 };
    parts.network.handle(this.#protocol, limits, (channel) => this.#accept(channel));
  }

  /**
   * Fetches chunks, and resolves with the hashes that no peer supplied. A peer is given up when it is silent for ten
   * seconds, not when the whole takes long.
   */
  async fetch(hashes: readonly Hash[], { peers, onChunk, onLacking, signal }: FetchOptions): Promise<Hash[]> {
    signal?.throwIfAborted();
    if (this.#hasStopped) throw stopped();
    const { clock, network } = this.#parts;
    const now = clock.now();
    const rank = (peer: NodeId): number => Math.max(now, this.#distrusted.get(peer) ?? 0);
    const fetch = new ChunkFetch({
      hashes,
      peers: [...new Set(peers)].filter((peer) => peer !== network.self).sort((a, b) => rank(a) - rank(b)),
      clock,
      onChunk,
      onLacking,
      linkTo: (peer) => this.#linkTo(peer),
      onSlow: (peer) => this.#distrust(peer),
    });
    const onAbort = (): void => fetch.fail(signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#fetches.add(fetch);
    try {
      return await fetch.start();
    } finally {
      this.#fetches.delete(fetch);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  /** Returns the peers from which chunks are being fetched. Their connections must be kept. */
  peers(): NodeId[] {
    return [...this.#links].filter(([, link]) => link.isBusy).map(([peer]) => peer);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const fetch of this.#fetches) fetch.fail(stopped());
    for (const link of [...this.#links.values()]) link.end(false);
    for (const channel of [...this.#served]) channel.abort(stopped());
  }

  #linkTo(peer: NodeId): ChunkLink {
    const onEnd = (hasFailed: boolean): void => {
      this.#links.delete(peer);
      if (hasFailed) this.#distrust(peer);
    };
    const protocol = this.#protocol;
    return this.#links.getOrInsertComputed(peer, () => new ChunkLink({ ...this.#parts, peer, protocol, onEnd }));
  }

  #distrust(peer: NodeId): void {
    keepNewest(this.#distrusted, peer, this.#parts.clock.now() + distrustMs, maxDistrusted);
  }

  #accept(channel: Channel): void {
    if (this.#hasStopped) {
      channel.abort(stopped());
      return;
    }
    const asked = pushable<Hash>({ objectMode: true });
    this.#served.add(channel);
    channel.listen({
      onFrame: (frame) => {
        const hashes = decodeRequest(frame);
        if (hashes === undefined || asked.readableLength + hashes.length > maxWindow) {
          channel.abort(new Error('A bad request.'));
        } else for (const hash of hashes) asked.push(hash);
      },
      onClose: () => {
        this.#served.delete(channel);
        asked.end();
      },
    });
    const read = mapping((hash: Hash) => inSlices(this.#parts.clock, this.#read(hash, channel.peer)));
    const encode = mapping(encodeAnswer);
    const send = channelSink(channel);
    send(encode(read(asked))).catch((error: unknown) => {
      if (channel.closed) return; // The peer has left, and the sink has rejected.
      this.#parts.onError(error, 'serving chunks');
      channel.abort(new Error('A chunk could not be read.'));
    });
  }

  *#read(hash: Hash, peer: NodeId): Sliced<Uint8Array | undefined> {
    yield; // Others that are being served have their turn first.
    return this.#parts.read(hash, peer);
  }
}
