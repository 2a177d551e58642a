/**
 * A channel on one libp2p stream. This is the hot path of every call, so it does little work per frame.
 * All frames queued in one tick are passed to the stream together (end-of-tick.ts), except for `earlyFrames`.
 *
 * Invariants. `onClose` is called exactly once, after all earlier frames. The queue of a caller that ignores
 * backpressure is bounded by `maxQueuedBytes`. When the peer closes its side, this side closes too. A stream that
 * the peer leaves half open is aborted.
 */

import type { Stream, StreamCloseEvent } from '@libp2p/interface';
import { asError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { DrainWaiters, highWaterBytes } from '../channels/drain-waiters.ts';
import { type Channel, type ChannelReceiver, keptFrameBytes } from '../network.ts';
import { channelEnded, frameTooLong } from '../network-errors.ts';
import { atEndOfTick } from './end-of-tick.ts';
import type { FrameMemory } from './frame-memory.ts';
import { FrameWriter } from './frame-writer.ts';
import { FrameParser, smallFrameBytes } from './frames.ts';
import { readBytes, setReading } from './message-streams.ts';
import { MuxedStream } from './muxed-stream.ts';

/**
 * The channel is aborted above this many queued bytes besides one largest frame, which happens only if the caller
 * ignores `send`'s result.
 */
const maxQueuedBytes = 67_108_864;
/** Bytes buffered for a receiver that is paused or not listening yet. Above this, the stream itself is paused. */
const maxInboxBytes = 262_144;
/** A closing channel is aborted if it sends nothing for this long. Longer than any pause of a busy process. */
const stuckMs = 30_000;
/** How long the peer may take to close its side after all bytes have been sent. */
const halfOpenMs = 5_000;

export interface ChannelHooks {
  readonly clock: Clock;
  /** Shared by the channels of a connection. */
  readonly memory: FrameMemory;
  /** See `ChannelLimits`. */
  readonly earlyFrames?: number | undefined;
  readonly isUrgent?: boolean | undefined;
  /** See `Channel`. Default: never. */
  isSuperseded?(): boolean;
  reportError(error: unknown, where: string): void;
  /** Called when the channel ends, before the receiver is notified. */
  onEnd(channel: Libp2pChannel): void;
  /** The peer broke the rules of framing. */
  onViolation(reason: string): void;
}

export class Libp2pChannel implements Channel {
  readonly peer: NodeId;
  readonly protocol: string;
  readonly #stream: Stream;
  readonly #maxFrameBytes: number;
  readonly #hooks: ChannelHooks;
  readonly #parser: FrameParser;
  readonly #waiters = new DrainWaiters();

  readonly #writer = new FrameWriter();
  #framesOfTick = 0;

  #receiver: ChannelReceiver | undefined;
  #inbox: Uint8Array[] = [];
  #inboxBytes = 0;
  #paused = false;
  #streamPaused = false;
  #delivering = false;
  /** The length of the incoming frame for which memory was last requested. */
  #expected = 0;
  /** A large frame waits for memory. */
  #awaitsMemory = false;
  readonly #onMemory = (): void => {
    this.#awaitsMemory = false;
    this.#deliver();
  };

  #closing: Promise<void> | undefined;
  #remoteClosedWrite = false;
  #end: { readonly error: Error | undefined } | undefined;
  #endReported = false;

  constructor(stream: Stream, peer: NodeId, maxFrameBytes: number, hooks: ChannelHooks) {
    this.#stream = stream;
    this.peer = peer;
    this.protocol = stream.protocol;
    this.#maxFrameBytes = maxFrameBytes;
    this.#hooks = hooks;
    if (stream instanceof MuxedStream) stream.isUrgent = hooks.isUrgent === true;
    this.#parser = new FrameParser(maxFrameBytes, (frame) => this.#onFrame(frame));
    stream.addEventListener('drain', () => this.#guard(() => this.#onDrain()));
    stream.addEventListener('remoteCloseWrite', () => {
      this.#remoteClosedWrite = true;
    });
    stream.addEventListener('end', () => this.#guard(() => this.#onReadableEnd()));
    stream.addEventListener('close', (event) => this.#guard(() => this.#onStreamClose(event)));
    // The peer may have closed its side before this channel was created.
    this.#remoteClosedWrite = stream.remoteWriteStatus === 'closed';
    readBytes(stream, (data) => this.#guard(() => this.#onChunk(data)));
    if (stream.status !== 'open') this.#ended(this.#lost());
    else if (stream.readableEnded) this.#onReadableEnd();
  }

  get closed(): boolean {
    return this.#end !== undefined || this.#closing !== undefined;
  }

  get isSuperseded(): boolean {
    return this.#hooks.isSuperseded?.() === true;
  }

  send(frame: Uint8Array): boolean {
    if (this.#end !== undefined || this.#closing !== undefined) return false;
    const { length } = frame;
    if (length > this.#maxFrameBytes) {
      this.abort(frameTooLong(length, this.#maxFrameBytes));
      return false;
    }
    this.#writer.add(frame);
    this.#framesOfTick += 1;
    if (this.#framesOfTick === 1) atEndOfTick('channel', this.flush);
    if (this.#framesOfTick === this.#hooks.earlyFrames) this.#flushEarly();
    return this.#bytesInFlight() < highWaterBytes || this.#abortWhenFlooded();
  }

  drained(): Promise<void> {
    if (this.closed) return Promise.reject(this.#closedError());
    if (this.#bytesInFlight() < highWaterBytes) return Promise.resolve();
    return this.#waiters.wait();
  }

  listen(receiver: ChannelReceiver): void {
    if (this.#receiver !== undefined) throw new Error('A channel has one listener; it was given a second.');
    this.#receiver = receiver;
    this.#deliver();
  }

  pause(): void {
    this.#paused = true;
    this.#pauseStream();
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#deliver();
  }

  close(): Promise<void> {
    if (this.#end !== undefined) return Promise.resolve();
    this.#closing ??= this.#closeGracefully();
    return this.#closing;
  }

  /**
   * Resolves when both sides have closed the stream, or it is lost. After a clean close, all frames have arrived.
   * Closing the connection earlier can lose frames, because TLS discards data that it has not decrypted yet.
   */
  get gone(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#stream.status !== 'open' && this.#stream.status !== 'closing') resolve();
      else this.#stream.addEventListener('close', () => resolve(), { once: true });
    });
  }

  abort(reason: Error): void {
    if (this.#end !== undefined) return;
    this.#inbox = [];
    this.#inboxBytes = 0;
    this.#ended(reason);
    this.#stream.abort(reason);
  }

  // Writing.

  /** Sends the queued frames. Runs at the end of the tick, unless a caller needs it sooner. */
  readonly flush = (): void => {
    this.#framesOfTick = 0;
    if (this.#end !== undefined || this.#stream.writableNeedsDrain) return; // 'drain' flushes later.
    this.#guard(() => this.#handOver());
  };

  /** Runs once in a tick at most, because TLS would hold further writes back until the event loop has turned. */
  #flushEarly(): void {
    if (!(this.#stream instanceof MuxedStream) || this.#stream.writableNeedsDrain) return;
    this.#guard(() => this.#handOver());
    this.#stream.muxer.flush();
  }

  #handOver(): void {
    const waiting = this.#writer.take();
    if (waiting !== undefined) this.#stream.send(waiting);
  }

  #bytesInFlight(): number {
    return this.#writer.bytes + this.#stream.writeBufferLength;
  }

  #abortWhenFlooded(): false {
    if (this.#bytesInFlight() > maxQueuedBytes + this.#maxFrameBytes) {
      const message = `More than ${maxQueuedBytes} bytes wait to be sent to ${this.peer}. Wait for drained() when send() returns false.`;
      this.abort(new QuorateError('LIMIT_EXCEEDED', message, { peer: this.peer, protocol: this.protocol }));
    }
    return false;
  }

  #onDrain(): void {
    this.flush();
    if (this.#bytesInFlight() >= highWaterBytes) return;
    this.#waiters.resolveAll();
  }

  // Reading.

  #onChunk(chunk: Uint8Array): void {
    if (this.#end !== undefined) return;
    this.#parse(chunk);
    if (this.#parser.expected !== this.#expected) this.#reserveMemory();
    if (this.#inboxBytes > maxInboxBytes) this.#pauseStream();
  }

  /** Reserves memory for a large incoming frame, and pauses the stream until the connection has that memory. */
  #reserveMemory(): void {
    this.#releaseMemory();
    if (this.#end !== undefined) return;
    this.#expected = this.#parser.expected;
    if (this.#expected <= smallFrameBytes) return;
    this.#awaitsMemory = !this.#hooks.memory.take(this.#expected, this.#onMemory);
    if (this.#awaitsMemory) this.#pauseStream();
  }

  #releaseMemory(): void {
    const had = this.#expected;
    this.#expected = 0;
    this.#awaitsMemory = false;
    if (had > smallFrameBytes) this.#hooks.memory.release(had, this.#onMemory);
  }

  #parse(chunk: Uint8Array): void {
    const violation = this.#parser.push(chunk);
    if (violation === undefined || this.#end !== undefined) return;
    this.#hooks.onViolation(`${this.protocol}: frame ${violation}`);
    this.abort(
      violation === 'too long'
        ? frameTooLong(undefined, this.#maxFrameBytes)
        : new QuorateError('PEER_UNREACHABLE', `${this.peer} sent bytes on ${this.protocol} that are not frames.`),
    );
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#end !== undefined) return;
    if (this.#receiver !== undefined && !this.#paused && !this.#delivering && this.#inbox.length === 0) {
      this.#hand(this.#receiver, frame);
      if (this.#end !== undefined) this.#deliver(); // The channel ended during `onFrame`. Report that now.
      return;
    }
    // Copy a small frame, so that it does not keep its large underlying buffer alive.
    this.#inbox.push(2 * frame.length < frame.buffer.byteLength ? new Uint8Array(frame) : frame);
    this.#inboxBytes += frame.length + keptFrameBytes;
  }

  #hand(receiver: ChannelReceiver, frame: Uint8Array): void {
    this.#delivering = true;
    try {
      receiver.onFrame(frame);
    } catch (error) {
      this.#hooks.reportError(error, `receiver of ${this.protocol}`);
      this.abort(asError(error));
    } finally {
      this.#delivering = false;
    }
  }

  /** Delivers the buffered frames. Then resumes the stream, or reports that the channel has ended. */
  #deliver(): void {
    const receiver = this.#receiver;
    if (receiver === undefined || this.#delivering) return;
    const inbox = this.#inbox;
    let taken = 0;
    while (!this.#paused && taken < inbox.length && this.#inbox === inbox) {
      const frame = inbox[taken] as Uint8Array;
      taken += 1;
      this.#inboxBytes -= frame.length + keptFrameBytes;
      this.#hand(receiver, frame);
    }
    if (this.#inbox === inbox) inbox.splice(0, taken);
    if (this.#paused) return;
    if (this.#inbox.length > 0) {
      this.#deliver();
      return;
    }
    if (this.#end !== undefined) this.#reportEnd(receiver, this.#end.error);
    else this.#resumeStream();
  }

  #pauseStream(): void {
    if (this.#streamPaused) return;
    this.#streamPaused = true;
    setReading(this.#stream, 'pause');
  }

  #resumeStream(): void {
    if (!this.#streamPaused || this.#awaitsMemory) return;
    this.#streamPaused = false;
    setReading(this.#stream, 'resume');
  }

  // Closing.

  /** Handles the end of input: all data was read, and the peer closed its side or the connection is gone. */
  #onReadableEnd(): void {
    if (this.#end !== undefined || !this.#remoteClosedWrite) return;
    if (this.#parser.unfinished) {
      this.abort(new QuorateError('PEER_UNREACHABLE', `${this.peer} ended ${this.protocol} within a frame.`));
      return;
    }
    this.#ended(undefined);
    this.#guard(() => void this.#endStream());
  }

  #onStreamClose(event: StreamCloseEvent): void {
    if (event.error !== undefined) this.#ended(this.#lost(event.error));
    else if (this.#remoteClosedWrite && this.#stream.readBufferLength > 0)
      return; // 'end' follows.
    else this.#ended(this.#remoteClosedWrite || this.#closing !== undefined ? undefined : this.#lost());
  }

  async #closeGracefully(): Promise<void> {
    // Write even under backpressure: the stream buffers the data and closes after sending it.
    this.#guard(() => this.#handOver());
    await this.#endStream();
    this.#ended(undefined);
  }

  /** Closes this side after the pending data. Aborts the stream if the peer takes too long to close its side. */
  async #endStream(): Promise<void> {
    const watch = this.#abortWhenStuck();
    try {
      await this.#stream.close();
    } catch (error) {
      this.#stream.abort(asError(error));
    } finally {
      watch.cancel();
    }
    if (this.#stream.writeStatus !== 'closed') return; // An earlier call is still closing it.
    this.#hooks.clock.after(halfOpenMs, () => {
      if (this.#stream.status === 'open') this.#stream.abort(new Error('The peer left the stream half open.'));
    });
  }

  #abortWhenStuck(): Timer {
    let left = this.#stream.writeBufferLength;
    const check = (): void => {
      const before = left;
      left = this.#stream.writeBufferLength;
      if (left < before) timer = this.#hooks.clock.after(stuckMs, check);
      else this.#stream.abort(new Error('The peer has stopped reading.'));
    };
    let timer = this.#hooks.clock.after(stuckMs, check);
    return { cancel: () => timer.cancel() };
  }

  #ended(error: Error | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#writer.take(); // Discard the unsent frames.
    this.#releaseMemory();
    this.#hooks.onEnd(this);
    this.#waiters.rejectAll(() => this.#closedError());
    this.#deliver();
  }

  #reportEnd(receiver: ChannelReceiver, error: Error | undefined): void {
    if (this.#endReported) return;
    this.#endReported = true;
    try {
      receiver.onClose(error);
    } catch (thrown) {
      this.#hooks.reportError(thrown, `receiver of ${this.protocol}`);
    }
  }

  #lost(cause?: unknown): QuorateError {
    return channelEnded(this, 'was lost', cause);
  }

  #closedError(): Error {
    return this.#end?.error ?? channelEnded(this, 'is closed');
  }

  /** Runs `act` and aborts the channel if it throws. An exception in a libp2p listener would crash the process. */
  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      if (this.#end !== undefined) return; // The channel has already ended.
      this.abort(this.#lost(error));
    }
  }
}
