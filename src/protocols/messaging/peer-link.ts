/**
 * The caller's side of the link to one peer: the calls in flight, by id, and the two channels that carry them. Replies
 * from the peer are accepted only for calls that were sent to it.
 *
 * Neither side closes a connection as surplus while it has an open channel, because a request may be on its way. Only
 * the sender can rule that out, so it closes its channels when they are idle.
 */

import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import { type FrameOwner, OutboundChannel } from '../../p2p/channels/outbound-channel.ts';
import type { Channel } from '../../p2p/network.ts';
import type { FrameReader } from './frame-reader.ts';
import { bulkProtocol, callProtocol, encodeCancel, type Frame, frameType, type ReplyHead } from './frames.ts';
import { type MessagingLimits, maxHeaderBytes } from './limits.ts';
import type { StreamChannelsOptions } from './stream-channels.ts';

/** A call in flight, as the link sees it. */
export interface LinkedCall extends FrameOwner {
  /** The id assigned by the link, or -1 if there is none. */
  linkId: number;
  readonly sentOn: Channel | undefined;
  onReply(value: Value, head: ReplyHead | undefined): void;
  onError(error: QuorateError, head: ReplyHead | undefined): void;
  onMoved(node: string): void;
  onConnectionLost(reason: 'connection-lost' | 'unreachable', cause: unknown): void;
}

export interface PeerLinkOptions extends StreamChannelsOptions {
  readonly limits: MessagingLimits;
  readonly reader: FrameReader;
  /** Called for a reply that matches no call, usually because it arrived after the deadline. */
  readonly onStray: (peer: NodeId) => void;
}

/** The channels are closed after a whole period of this length without use, in milliseconds. */
const idleMs = 60_000;
const slotBits = 16;
const slotMask = (1 << slotBits) - 1;

export class PeerLink {
  readonly peer: NodeId;
  readonly call: OutboundChannel;
  readonly bulk: OutboundChannel;
  /** True if the peer announced that it accepts no more requests. Reset when its channel closes. */
  draining = false;
  /** The position in the peer's registry feed for which replies are currently waiting. */
  catchingUp: ReplyHead | undefined = undefined;
  readonly #options: PeerLinkOptions;
  readonly #calls: (LinkedCall | undefined)[] = [];
  readonly #free: number[] = [];
  /** Ids of acknowledged casts that can still be cancelled. These ids are not reused. */
  readonly #casts = new Set<number>();
  #generation = 0;
  #size = 0;
  #idleCheck: Timer | undefined;
  /** True if a frame was sent since the last check. */
  #wasUsed = false;

  constructor(options: PeerLinkOptions) {
    this.peer = options.peer;
    this.#options = options;
    const { maxOutgoingBytesPerPeer, maxMessageBytes } = options.limits;
    this.call = this.#outbound(callProtocol, maxOutgoingBytesPerPeer);
    this.bulk = this.#outbound(bulkProtocol, Math.max(maxOutgoingBytesPerPeer, 2 * (maxMessageBytes + maxHeaderBytes)));
  }

  /** The number of calls in flight. */
  get size(): number {
    return this.#size;
  }

  /** True if a channel is open or opening. */
  get isOpen(): boolean {
    return this.call.state !== 'closed' || this.bulk.state !== 'closed';
  }

  get full(): boolean {
    return this.#size >= this.#options.limits.maxOutgoingCallsPerPeer;
  }

  /** Assigns an id to the call, so that replies with that id are routed to it. */
  admit(call: LinkedCall): number {
    // Between two calls, a channel can leave its relay without changing their order.
    if (this.call.isSuperseded && this.#casts.size + this.bulk.queuedBytes === 0) this.#closeIfIdle();
    const slot = this.#free.pop() ?? this.#calls.length;
    let id: number;
    do {
      this.#generation = (this.#generation + 1) & 0xffff;
      id = ((this.#generation << slotBits) | slot) >>> 0;
    } while (this.#casts.size > 0 && this.#casts.has(id));
    call.linkId = id;
    this.#calls[slot] = call;
    this.#size += 1;
    return id;
  }

  /** Frees the id of a call that was answered or abandoned. */
  release(call: LinkedCall): void {
    const slot = call.linkId & slotMask;
    if (call.linkId < 0 || this.#calls[slot] !== call) return;
    this.#calls[slot] = undefined;
    this.#free.push(slot);
    this.#size -= 1;
    call.linkId = -1;
    if (this.draining) this.#closeIfIdle();
  }

  /** Sends a frame, by default on the channel for its size. Returns false if that channel's queue is full. */
  send(frame: Uint8Array, owner: FrameOwner, isBulk = frame.length > this.#options.limits.bulkThresholdBytes): boolean {
    const channel = isBulk ? this.bulk : this.call;
    if (this.#idleCheck === undefined) this.#checkIdleLater();
    else this.#wasUsed = true;
    return channel.send(frame, owner);
  }

  /** Sends a cancellation. It uses the request's channel, so that it cannot overtake the request. */
  cancel(id: number, sentOn: Channel): void {
    if (!sentOn.closed) sentOn.send(encodeCancel(id));
  }

  /** Reserves the id of an acknowledged cast while it can be cancelled. Returns false if too many ids are reserved. */
  holdCast(id: number): boolean {
    if (this.#casts.size >= this.#options.limits.maxOutgoingCallsPerPeer) return false;
    this.#casts.add(id);
    return true;
  }

  releaseCast(id: number): void {
    this.#casts.delete(id);
  }

  /** Fails all calls immediately, because the peer is unreachable. */
  abort(reason: Error): void {
    for (const call of [...this.#calls]) {
      if (call?.sentOn !== undefined) call.onConnectionLost('unreachable', reason);
    }
    this.call.abort(reason);
    this.bulk.abort(reason);
    this.#idleCheck?.cancel();
    this.#idleCheck = undefined;
    this.draining = false;
  }

  /** Handles a reply frame, received on one of this link's channels or on the peer's bulk channel. */
  onAnswer(frame: Frame, channel: Channel): void {
    switch (frame.type) {
      case frameType.reply:
        this.#find(frame.id, frame.head)?.onReply(frame.value, frame.head);
        return;
      case frameType.error:
        this.#find(frame.id, frame.head)?.onError(frame.error, frame.head);
        return;
      case frameType.moved:
        this.#find(frame.id)?.onMoved(frame.node);
        return;
      case frameType.draining:
        this.draining = true;
        this.#closeIfIdle();
        return;
      default:
        this.#options.onMalformed(channel, `frame ${frame.type} is not an answer`);
    }
  }

  #checkIdleLater(): void {
    this.#wasUsed = false;
    this.#idleCheck = this.#options.clock.after(idleMs, () => {
      this.#idleCheck = undefined;
      const waiting = this.#size + this.#casts.size + this.call.queuedBytes + this.bulk.queuedBytes;
      if (this.#wasUsed || waiting > 0) this.#checkIdleLater();
      else this.#closeIfIdle();
    });
  }

  /** Closes the channels if no call is in flight. This signals to a draining peer that it has answered everything. */
  #closeIfIdle(): void {
    if (this.#size > 0) return;
    for (const channel of [this.call, this.bulk]) void channel.close();
  }

  #find(id: number, head?: ReplyHead): LinkedCall | undefined {
    const call = this.#calls[id & slotMask];
    if (call !== undefined && call.linkId === id && call.sentOn !== undefined) return call;
    // The peer sends each registry position only once, so keep it for the next reply to wait on.
    this.catchingUp = head ?? this.catchingUp;
    this.#options.onStray(this.peer);
    return undefined;
  }

  #outbound(protocol: string, maxQueuedBytes: number): OutboundChannel {
    const { peer, network, clock, reader, ensureConnected } = this.#options;
    return new OutboundChannel({
      peer,
      protocol,
      network,
      clock,
      ensureConnected,
      maxQueuedBytes,
      drops: 'new',
      onFrame: (bytes, channel) => {
        const frame = reader.read(channel, bytes);
        if (frame === undefined) this.#options.onMalformed(channel, 'not a frame');
        else this.onAnswer(frame, channel);
      },
      onClosed: (channel, error) => this.#onClosed(channel, error),
    });
  }

  #onClosed(channel: Channel, error: Error | undefined): void {
    this.draining = false;
    for (const call of [...this.#calls]) {
      if (call?.sentOn === channel) call.onConnectionLost('connection-lost', error);
    }
  }
}
