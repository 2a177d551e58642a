/**
 * Sends the chunks of a value while its reservation is being ordered, so that an upload takes one round trip. A
 * validator fetches whatever was not pushed, or found no room.
 */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { PeerChannels, type PeerChannelsOptions } from '../../../p2p/channels/peer-channels.ts';
import type { Hash } from '../../../storage/chunk-store.ts';
import { keyOf } from './carrier.ts';
import { type CutValue, viewsOf } from './chunk-tree.ts';
import { KnownChunks } from './known-chunks.ts';
import {
  decodePushFrame,
  encodeChunks,
  encodePushMessage,
  type PushAnswer,
  type PushMessage,
  pushesProtocol,
  pushFrameBytes,
} from './push-frames.ts';
import { Staging } from './staging.ts';
import type { Kept, ValueReplicator } from './value-replicator.ts';

const maxPushBytes = 4 << 20;
/** Pushed bytes delay calls and votes. So only what a link has carried in this time may be in flight. Milliseconds. */
const windowMs = 100;
const maxUnanswered = 64;
/**
 * A validator may confirm before the reservation is ordered, if a row still has the value. From then on it keeps the
 * value for at least `graceMs`. So a confirmation counts only if the reservation came well within that. Milliseconds.
 */
const trustedMs = 1_000;

export interface PushesParts extends Pick<PeerChannelsOptions, 'network' | 'clock' | 'ensureConnected'> {
  /** Undefined unless this node runs a validator. */
  readonly replicator: () => ValueReplicator | undefined;
  readonly onMalformed: (peer: NodeId) => void;
}

type Keep = (from: NodeId, value: ValueReference, staged?: ReadonlyMap<Hash, Uint8Array>) => Promise<Kept | undefined>;

interface Push {
  readonly key: string;
  readonly sentAt: number;
  /** What was in flight with it. */
  readonly load: number;
  /** 0 once it has arrived. */
  bytes: number;
  readonly resolve: (isWhole: boolean) => void;
}

interface Link {
  window: number;
  readonly pushes: Map<number, Push>;
}

const inFlight = ({ pushes }: Link): number => pushes.values().reduce((sum, { bytes }) => sum + bytes, 0);

export class Pushes {
  readonly #parts: PushesParts;
  readonly #keep: Keep;
  readonly #channels: PeerChannels;
  readonly #staging: Staging;
  readonly #known = new KnownChunks();
  /** The peers with an open channel. */
  readonly #links = new Map<NodeId, Link>();
  #id = 0;

  constructor(parts: PushesParts, keep: Keep) {
    this.#parts = parts;
    this.#keep = keep;
    this.#staging = new Staging(parts.clock);
    this.#channels = new PeerChannels({
      ...parts,
      protocol: pushesProtocol,
      maxFrameBytes: pushFrameBytes,
      maxQueuedBytes: maxPushBytes,
      drops: 'new',
      pauses: true,
      shared: true,
      onFrame: (from, frame) => this.#onFrame(from, frame),
      onOpened: (peer) => {
        this.#endLink(peer);
        this.#links.set(peer, { window: pushFrameBytes, pushes: new Map() });
      },
      onClosed: (peer) => this.#endLink(peer),
    });
  }

  onLoading(hashes: readonly Hash[]): void {
    this.#known.add(hashes);
  }

  /** Call the result as soon as the value is reserved. For a peer that got a push, it tells whether that has the value. */
  push(value: CutValue, peers: readonly NodeId[]): (peer: NodeId) => Promise<boolean> | undefined {
    const { clock } = this.#parts;
    const [began, beganAt] = [clock.now(), clock.wallNow()];
    const chunks = this.#known
      .take(value)
      .values()
      .map((hash) => viewsOf(value, hash));
    // Each frame is made once, and only if some link has room for it.
    const [source, made] = [encodeChunks(chunks), [] as Uint8Array[]];
    const frameAt = (index: number): Uint8Array | undefined => {
      const next = index === made.length && source.next().value;
      if (next) made.push(next);
      return made[index];
    };
    const answers = new Map(peers.map((peer) => [peer, this.#pushTo(peer, value.reference, frameAt)]));
    // The wall clock also runs while the machine is suspended.
    return (peer) =>
      Math.max(clock.now() - began, clock.wallNow() - beganAt) < trustedMs ? answers.get(peer) : undefined;
  }

  stop(): void {
    this.#channels.stop();
    this.#staging.stop();
  }

  #pushTo(
    peer: NodeId,
    value: ValueReference,
    frameAt: (index: number) => Uint8Array | undefined,
  ): Promise<boolean> | undefined {
    const link = this.#links.get(peer);
    if (link === undefined) this.#channels.open(peer);
    if (link === undefined || link.pushes.size >= maxUnanswered) return undefined;
    const before = inFlight(link);
    let load = before;
    for (let index = 0, frame = frameAt(0); frame && load + frame.length <= link.window; frame = frameAt(++index)) {
      this.#channels.send(peer, frame);
      load += frame.length;
    }
    this.#id = (this.#id + 1) >>> 0;
    if (!this.#channels.send(peer, encodePushMessage({ type: 'keep', id: this.#id, value }))) return undefined;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    link.pushes.set(this.#id, {
      key: keyOf(value),
      sentAt: this.#parts.clock.now(),
      load,
      bytes: load - before,
      resolve,
    });
    return promise;
  }

  #endLink(peer: NodeId): void {
    for (const { resolve } of this.#links.get(peer)?.pushes.values() ?? []) resolve(false);
    this.#links.delete(peer);
  }

  get #takesChunks(): boolean {
    return this.#parts.replicator()?.isOutrun === false;
  }

  #onFrame(from: NodeId, bytes: Uint8Array): void {
    const frame = decodePushFrame(2 * bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes);
    if (frame === undefined) this.#parts.onMalformed(from);
    else if (frame.type === 'keep') void this.#onKeep(from, frame);
    else if (frame.type !== 'chunks') this.#onAnswer(from, frame);
    else if (this.#takesChunks) this.#staging.add(from, frame.chunks);
  }

  async #onKeep(from: NodeId, { id, value }: PushMessage): Promise<void> {
    const answer = (type: PushAnswer): unknown => this.#channels.send(from, encodePushMessage({ type, id, value }));
    using staged = this.#staging.take(from);
    answer(this.#takesChunks && this.#staging.hasRoom(from, 2 * pushFrameBytes) ? 'staged' : 'full');
    answer((await this.#keep(from, value, staged?.chunks)) === 'whole' ? 'whole' : 'failed');
  }

  #onAnswer(from: NodeId, { type, id, value }: PushMessage): void {
    const link = this.#links.get(from);
    const push = link?.pushes.get(id);
    // Ids begin again in each process, and the answer may be for the one before.
    if (link === undefined || push?.key !== keyOf(value)) return;
    if (type === 'whole' || type === 'failed') {
      link.pushes.delete(id);
      push.resolve(type === 'whole');
      return;
    }
    const ms = Math.max(1, this.#parts.clock.now() - push.sentAt);
    const carried = Math.max((push.load * windowMs) / ms, ms < windowMs ? link.window : pushFrameBytes);
    link.window = type === 'full' ? pushFrameBytes : Math.min(carried, maxPushBytes);
    push.bytes = 0;
  }
}
