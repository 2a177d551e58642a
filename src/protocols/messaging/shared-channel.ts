/**
 * Carries many streams on one channel of the network, each in a lane that is a `Channel` of its own. A channel of the
 * network needs a receive window, which a hostile peer can fill. A lane needs none: its frames arrive whole, and the
 * credit of a stream and the quota of its peer bound them.
 *
 * A frame is a type u8, a lane u32, and for `data` a frame of the stream. Only the side that opened the channel opens lanes.
 */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { DrainWaiters, whenDrained } from '../../p2p/channels/drain-waiters.ts';
import type { Channel, ChannelReceiver } from '../../p2p/network.ts';
import { channelEnded } from '../../p2p/network-errors.ts';
import { sharedProtocol } from './frames.ts';

/** `first` is `data` that opens its lane. */
const laneFrame = { first: 1, data: 2, close: 3, reset: 4 } as const;
export const laneHeaderBytes = 5;
/** Bytes that may wait for a peer that reads slowly. A lane that would exceed them is reset. */
const maxWaitingBytes = 160 * 1024 * 1024;
/** Further room for the ends of lanes. A peer that fills it too loses the channel. */
const reserveBytes = 8 * 1024 * 1024;
/** The approximate memory overhead of one waiting frame. */
const waitingFrameBytes = 256;

export interface SharedChannelHooks {
  /** Takes the lanes that the peer opens. Undefined on the side that opened the channel. */
  readonly onLane?: ((lane: Channel) => void) | undefined;
  /** The last lane has ended, and all frames have been passed to the channel. */
  readonly onIdle?: (() => void) | undefined;
  readonly onClosed?: (() => void) | undefined;
  readonly onMalformed: (channel: Channel, reason: string) => void;
}

export class SharedChannel {
  readonly peer: NodeId;
  readonly #hooks: SharedChannelHooks;
  readonly #lanes = new Map<number, Lane>();
  readonly #waiting = new Set<{ readonly lane: Lane; readonly frame: Uint8Array }>();
  #channel: Channel | undefined;
  #waitingBytes = 0;
  #isCongested = false;
  #pauses = 0;
  #lastId = 0;

  constructor(peer: NodeId, hooks: SharedChannelHooks) {
    this.peer = peer;
    this.#hooks = hooks;
  }

  get isIdle(): boolean {
    return this.#lanes.size === 0 && this.#waiting.size === 0;
  }

  /** Lanes may be made before this, but not used. */
  use(channel: Channel): void {
    this.#channel = channel;
    channel.listen({
      onFrame: (bytes) => this.#onFrame(channel, bytes),
      onClose: (error) => {
        this.#waiting.clear();
        this.#hooks.onClosed?.();
        for (const lane of this.#lanes.values()) lane.ended(error ?? channelEnded(channel, 'is closed'));
        this.#lanes.clear();
      },
    });
  }

  newLane(): Channel {
    do this.#lastId = (this.#lastId + 1) >>> 0;
    while (this.#lanes.has(this.#lastId));
    return this.#add(this.#lastId, false);
  }

  /** Returns false if the frame has to wait. */
  send(lane: Lane, type: number, body?: Uint8Array): boolean {
    const channel = this.#channel;
    if (channel === undefined || channel.closed) return false;
    const length = laneHeaderBytes + (body?.length ?? 0);
    if (this.#waitingBytes + length > maxWaitingBytes + (body === undefined ? reserveBytes : 0)) {
      const message = `More than ${maxWaitingBytes} bytes of streams wait to be sent to ${this.peer}.`;
      (body === undefined ? channel : lane).abort(new QuorateError('LIMIT_EXCEEDED', message, { peer: this.peer }));
      return false;
    }
    const frame = Buffer.allocUnsafe(length);
    frame[0] = type;
    frame.writeUInt32BE(lane.id, 1);
    if (body !== undefined) frame.set(body, laneHeaderBytes);
    if (!this.#isCongested) {
      this.#give(channel, frame);
      return true;
    }
    this.#waiting.add({ lane, frame });
    this.#waitingBytes += length + waitingFrameBytes;
    lane.waiting += 1;
    return false;
  }

  /** The channel is read only while no lane is paused. */
  setPaused(isPaused: boolean): void {
    this.#pauses += isPaused ? 1 : -1;
    if (this.#pauses > 0) this.#channel?.pause();
    else this.#channel?.resume();
  }

  forget(lane: Lane): void {
    this.#lanes.delete(lane.id);
    this.#reportIdle();
  }

  #reportIdle(): void {
    if (this.isIdle) this.#hooks.onIdle?.();
  }

  #add(id: number, isKnown: boolean): Lane {
    const lane = new Lane(this, id, isKnown);
    this.#lanes.set(id, lane);
    return lane;
  }

  #give(channel: Channel, frame: Uint8Array): void {
    if (channel.send(frame) || channel.closed) return;
    this.#isCongested = true;
    void whenDrained(channel).then((isOpen) => isOpen && this.#flush(channel));
  }

  #flush(channel: Channel): void {
    this.#isCongested = false;
    for (const next of this.#waiting) {
      if (this.#isCongested) return;
      this.#waiting.delete(next);
      this.#waitingBytes -= next.frame.length + waitingFrameBytes;
      this.#give(channel, next.frame);
      next.lane.onSent();
    }
    this.#reportIdle();
  }

  #onFrame(channel: Channel, bytes: Uint8Array): void {
    const type = bytes[0] ?? 0;
    const hasBody = type <= laneFrame.data;
    if (type === 0 || type > laneFrame.reset || bytes.length < laneHeaderBytes + (hasBody ? 1 : 0)) {
      this.#hooks.onMalformed(channel, 'not a frame');
      return;
    }
    const id = new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
    if (type === laneFrame.first) {
      if (this.#hooks.onLane === undefined || this.#lanes.has(id)) {
        this.#hooks.onMalformed(channel, 'a lane that cannot be opened');
        return;
      }
      this.#hooks.onLane(this.#add(id, true));
    }
    const lane = this.#lanes.get(id);
    if (lane === undefined) return; // It has ended here, and the peer does not know yet.
    if (hasBody) lane.receiver?.onFrame(bytes.subarray(laneHeaderBytes));
    else {
      lane.ended(type === laneFrame.reset ? channelEnded(lane, 'was reset') : undefined);
      this.forget(lane);
    }
  }
}

/** Unlike other channels, it keeps no frames: listen before you send, or in `onLane`. */
class Lane implements Channel {
  readonly protocol = sharedProtocol;
  readonly peer: NodeId;
  readonly id: number;
  closed = false;
  receiver: ChannelReceiver | undefined;
  /** The number of its frames that wait for the channel. */
  waiting = 0;
  readonly #shared: SharedChannel;
  readonly #waiters = new DrainWaiters();
  /** Whether the peer knows of it. */
  #isKnown: boolean;
  #isPaused = false;
  #error: Error | undefined;

  constructor(shared: SharedChannel, id: number, isKnown: boolean) {
    this.#shared = shared;
    this.peer = shared.peer;
    this.id = id;
    this.#isKnown = isKnown;
  }

  send(frame: Uint8Array): boolean {
    if (this.closed) return false;
    const type = this.#isKnown ? laneFrame.data : laneFrame.first;
    this.#isKnown = true;
    return this.#shared.send(this, type, frame);
  }

  drained(): Promise<void> {
    if (this.closed) return Promise.reject(this.#closedError());
    return this.waiting === 0 ? Promise.resolve() : this.#waiters.wait();
  }

  onSent(): void {
    this.waiting -= 1;
    if (this.waiting === 0) this.#waiters.resolveAll();
  }

  listen(receiver: ChannelReceiver): void {
    this.receiver = receiver;
    if (this.closed) this.#reportEnd();
  }

  pause(): void {
    this.#setPaused(true);
  }

  resume(): void {
    this.#setPaused(false);
  }

  async close(): Promise<void> {
    this.#end(laneFrame.close, undefined);
  }

  abort(reason: Error): void {
    this.#end(laneFrame.reset, reason);
  }

  ended(error: Error | undefined): void {
    if (this.closed) return;
    this.closed = true;
    this.#error = error;
    this.#waiters.rejectAll(() => this.#closedError());
    this.#reportEnd();
  }

  #end(type: number, error: Error | undefined): void {
    if (this.closed) return;
    this.ended(error);
    if (this.#isKnown) this.#shared.send(this, type);
    this.#shared.forget(this);
  }

  /** Not on the stack of the receiver's own `close`. */
  #reportEnd(): void {
    const { receiver } = this;
    if (receiver !== undefined) queueMicrotask(() => receiver.onClose(this.#error));
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    this.#shared.setPaused(isPaused);
  }

  #closedError(): Error {
    return this.#error ?? channelEnded(this, 'is closed');
  }
}
