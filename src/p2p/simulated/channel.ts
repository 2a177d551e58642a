/** One end of a simulated channel. Each frame is one event. The receiver returns credit in batches as it reads. */

import { asError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { DrainWaiters, highWaterBytes } from '../channels/drain-waiters.ts';
import type { Channel, ChannelReceiver } from '../network.ts';
import { channelEnded, frameTooLong } from '../network-errors.ts';
import type { Endpoint } from './connection.ts';

/** Credit is returned in batches of this size, as a stream multiplexer does. */
const creditBytes = highWaterBytes / 4;

export class SimulatedChannel implements Channel {
  readonly protocol: string;
  readonly inbound: boolean;
  /** Called if the channel ends while it is still opening and has no receiver. */
  onEndBeforeListen: (() => void) | undefined;
  /** Undefined until the other node has accepted the channel. */
  other: SimulatedChannel | undefined;
  readonly #endpoint: Endpoint;
  readonly #maxFrameBytes: number;
  readonly #inbox: Uint8Array[] = [];
  readonly #waiters = new DrainWaiters();
  #receiver: ChannelReceiver | undefined;
  #paused = false;
  #delivering = false;
  #bytesInFlight = 0;
  /** Bytes that were read here and not yet credited to the other end. */
  #taken = 0;
  /** The result to pass to `onClose` after all earlier frames have been delivered. */
  #end: { readonly error: Error | undefined } | undefined;
  #isEndReported = false;

  constructor(endpoint: Endpoint, protocol: string, maxFrameBytes: number, inbound = false) {
    this.#endpoint = endpoint;
    this.inbound = inbound;
    this.protocol = protocol;
    this.#maxFrameBytes = maxFrameBytes;
    endpoint.channels.add(this);
  }

  get peer(): NodeId {
    return this.#endpoint.peer;
  }

  get closed(): boolean {
    return this.#end !== undefined || this.#endpoint.network.process.state === 'crashed';
  }

  send(frame: Uint8Array): boolean {
    if (this.closed) return false;
    if (frame.length > this.#maxFrameBytes) {
      this.abort(frameTooLong(frame.length, this.#maxFrameBytes));
      return false;
    }
    const copy = new Uint8Array(frame);
    this.#bytesInFlight += copy.length;
    this.#endpoint.network.counters.bytesSent += copy.length;
    this.#endpoint.transmit(() => this.other?.receive(copy));
    return this.#bytesInFlight < highWaterBytes;
  }

  drained(): Promise<void> {
    if (this.closed) return Promise.reject(this.#closedError());
    if (this.#bytesInFlight < highWaterBytes) return Promise.resolve();
    return this.#waiters.wait();
  }

  listen(receiver: ChannelReceiver): void {
    if (this.#receiver !== undefined) throw new Error('A channel has one listener; it was given a second.');
    this.#receiver = receiver;
    this.#deliver();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#deliver();
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.#endpoint.transmit(() => this.other?.ended(undefined));
    this.ended(undefined);
  }

  abort(reason: Error): void {
    if (this.closed) return;
    this.#endpoint.transmit(() => this.other?.ended(channelEnded(this.other, 'was aborted by the peer')));
    this.#inbox.length = 0;
    this.ended(reason);
  }

  /** A frame from the other end. */
  receive(frame: Uint8Array): void {
    if (this.closed) return;
    this.#endpoint.network.counters.bytesReceived += frame.length;
    if (frame.length > this.#maxFrameBytes) {
      this.abort(frameTooLong(frame.length, this.#maxFrameBytes));
      return;
    }
    this.#inbox.push(frame);
    this.#deliver();
  }

  /** The channel is over: closed or aborted by the other end, or lost with its connection. */
  ended(error: Error | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#endpoint.channels.delete(this);
    this.#waiters.rejectAll(() => this.#closedError());
    this.onEndBeforeListen?.();
    this.#deliver();
  }

  #deliver(): void {
    const receiver = this.#receiver;
    if (receiver === undefined || this.#delivering) return;
    this.#delivering = true;
    while (!this.#paused && this.#inbox.length > 0) {
      const frame = this.#inbox.shift() as Uint8Array;
      this.#giveCredit(frame.length);
      try {
        receiver.onFrame(frame);
      } catch (error) {
        this.#endpoint.network.reportError(error, `receiver of ${this.protocol}`);
        this.#inbox.length = 0;
        this.abort(asError(error));
      }
    }
    this.#delivering = false;
    if (this.#end === undefined || this.#isEndReported || this.#inbox.length > 0) return;
    this.#isEndReported = true;
    try {
      receiver.onClose(this.#end.error);
    } catch (error) {
      this.#endpoint.network.reportError(error, `receiver of ${this.protocol}`);
    }
  }

  #giveCredit(bytes: number): void {
    this.#taken += bytes;
    if (this.#taken < creditBytes) return;
    const taken = this.#taken;
    this.#taken = 0;
    this.#endpoint.transmit(() => this.other?.credit(taken));
  }

  /** Records that the other end has read this many bytes. */
  credit(bytes: number): void {
    this.#bytesInFlight -= bytes;
    if (this.#bytesInFlight >= highWaterBytes) return;
    this.#waiters.resolveAll();
  }

  #closedError(): Error {
    return this.#end?.error ?? channelEnded(this, 'is closed');
  }
}
