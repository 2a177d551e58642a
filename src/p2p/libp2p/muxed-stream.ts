/**
 * One stream of a Yamux connection (muxer.ts): its send and receive windows, and its buffer of unread data.
 *
 * Invariant. The buffered bytes plus the bytes that the peer may still send never exceed the window.
 * Small chunks are merged, so the buffer uses about as much memory as it holds data.
 */
import { type Logger, type MessageStreamDirection, StreamMessageEvent } from '@libp2p/interface';
import { AbstractStream, type SendResult } from '@libp2p/utils';
import type { Uint8ArrayList } from 'uint8arraylist';
import type { Allowance } from '../limits/allowance.ts';
import { type Bytes, needsNoQueue } from './message-streams.ts';

export const frameTypes = { data: 0, window: 1, ping: 2, goAway: 3 } as const;
export const frameFlags = { open: 1, accept: 2, end: 4, reset: 8 } as const;

/** The initial window of a stream, as the specification defines it. */
const initialWindowBytes = 262_144;
/** The window that a stream grows to under load, if the connection still has a large window available. */
const largeWindowBytes = 1_048_576;
/** Buffered chunks are merged when there are more than this many and their average is below `smallPieceBytes`. */
const manyPieces = 64;
const smallPieceBytes = 512;

/** The smallest partial write. Otherwise a peer that opens its window byte by byte would cause one frame per byte. */
const leastPartBytes = 16_384;

/** The muxer, as its streams see it. */
export interface StreamPort {
  /** When the peer last sent something on any stream; on the muxer's clock. */
  readonly heardAt: number;
  /** Marks the peer as admitted. It may now open other streams, at the rate that `openings` allows. */
  admit(openings: Allowance): void;
  /** Returns whether any stream may write so many bytes now, without a claim. */
  takes(bytes: number): boolean;
  /** Returns how many of these bytes the stream may write now. If none, its `onTurn` is called later. */
  claim(stream: MuxedStream, bytes: number): number;
  /** Queues one frame. `data` has `length` bytes. A window update has no data. */
  write(type: number, flags: number, stream: number, length: number, data?: Bytes): void;
  /** Writes the queued frames now, instead of at the end of the tick. */
  flush(): void;
  /** Returns whether one more stream of the connection may have a large window, given how fast its own fills. */
  allowsLargeWindow(halfFullAfterMs: number): boolean;
}

export class MuxedStream extends AbstractStream {
  readonly number: number;
  readonly muxer: StreamPort;
  /** See `ChannelLimits`. */
  isUrgent = false;
  /** The flag that the first frame of this side carries. */
  #openingFlag: number;
  #sendWindow = initialWindowBytes;
  /** Pending data is waiting for a window update. */
  #blocked = false;
  /** The bytes that the peer may still send. */
  #receiveWindow = initialWindowBytes;
  #windowBytes = initialWindowBytes;
  /** When the first bytes since the last window update arrived. */
  #fillingSince: number | undefined;
  #pieces = 0;
  #read: ((bytes: Uint8Array) => void) | undefined;

  constructor(muxer: StreamPort, number: number, direction: MessageStreamDirection, log: Logger) {
    super({ id: `${number}`, direction, log });
    this.muxer = muxer;
    this.number = number;
    this.#openingFlag = direction === 'outbound' ? frameFlags.open : frameFlags.accept;
  }

  get hasLargeWindow(): boolean {
    return this.#windowBytes > initialWindowBytes;
  }

  /** Passes buffered and future data to `read`, instead of dispatching message events. */
  readDirectly(read: (bytes: Uint8Array) => void): void {
    this.#read = read;
    this.dispatchReadBuffer();
  }

  // Receiving.

  /** Returns whether the peer may send a data frame of this length. */
  expects(length: number): boolean {
    return length <= this.#receiveWindow;
  }

  /** Takes a piece of a data frame. */
  receive(bytes: Uint8Array): void {
    this.#receiveWindow -= bytes.length;
    this.#fillingSince ??= this.muxer.heardAt;
    if (this.#read !== undefined && this.readStatus === 'readable' && this.readBuffer.byteLength === 0) {
      this.#read(bytes);
      this.#reopenWindow();
      return;
    }
    this.#pieces += 1;
    const isRead = this.readStatus === 'readable' && (this.#read !== undefined || this.listenerCount('message') > 0);
    // Copy data that will be buffered, so that it does not keep its larger underlying buffer alive.
    this.onData(isRead ? bytes : new Uint8Array(bytes));
    if (this.#pieces > manyPieces && this.#pieces * smallPieceBytes > this.readBuffer.byteLength) this.#joinPieces();
  }

  #joinPieces(): void {
    this.#pieces = 1;
    if (this.readBuffer.byteLength === 0) return;
    const joined = this.readBuffer.slice();
    this.readBuffer.consume(joined.length);
    this.readBuffer.append(joined);
  }

  protected override dispatchReadBuffer(): void {
    if (this.#read !== undefined && this.readStatus === 'readable' && this.readBuffer.byteLength > 0) {
      const waiting = this.readBuffer.slice();
      this.readBuffer.consume(waiting.length);
      this.#read(waiting);
    }
    // An event for each frame, also if they came in one packet. The base class dispatches the last.
    while (this.readStatus === 'readable' && this.listenerCount('message') > 0) {
      const [piece] = this.readBuffer;
      if (!piece?.length || piece.length === this.readBuffer.byteLength) break;
      this.readBuffer.consume(piece.length);
      this.dispatchEvent(new StreamMessageEvent(piece));
    }
    super.dispatchReadBuffer();
    this.#reopenWindow();
  }

  /** Sends a window update once half the window is used. An update per frame would cost as much as the frame. */
  #reopenWindow(): void {
    let used = this.#windowBytes - this.#receiveWindow - this.readBuffer.byteLength;
    if (used < this.#windowBytes / 2 || this.remoteWriteStatus === 'closed') return;
    const filledMs = this.muxer.heardAt - (this.#fillingSince ?? Number.NEGATIVE_INFINITY);
    this.#fillingSince = undefined;
    if (!this.hasLargeWindow && this.muxer.allowsLargeWindow(filledMs)) {
      used += largeWindowBytes - this.#windowBytes;
      this.#windowBytes = largeWindowBytes;
    }
    this.#receiveWindow += used;
    this.#write(frameTypes.window, 0, used);
  }

  /** Handles a window update: the peer accepts `bytes` more. */
  widen(bytes: number): void {
    this.#sendWindow += bytes;
    if (!this.#blocked || this.#sendWindow < Math.min(leastPartBytes, this.writeBuffer.byteLength)) return;
    this.#blocked = false;
    this.safeDispatchEvent('drain');
  }

  // Sending.

  override send(data: Bytes): boolean {
    const length = data.byteLength;
    const room = Math.min(this.#sendWindow, this.maxMessageSize ?? length);
    if (!needsNoQueue(this, length, room) || !this.muxer.takes(length)) return super.send(data);
    this.#sendWindow -= length;
    this.#write(frameTypes.data, 0, length, data);
    return true;
  }

  sendData(data: Uint8ArrayList): SendResult {
    this.#blocked = this.#sendWindow < Math.min(leastPartBytes, data.byteLength);
    const sentBytes = this.#blocked ? 0 : this.muxer.claim(this, Math.min(data.byteLength, this.#sendWindow));
    if (sentBytes === 0) return { sentBytes, canSendMore: false };
    this.#sendWindow -= sentBytes;
    this.#write(frameTypes.data, 0, sentBytes, data.sublist(0, sentBytes));
    return { sentBytes, canSendMore: true };
  }

  /** Sends buffered data, because the connection has room for this stream. */
  onTurn(): void {
    this.writableNeedsDrain = false;
    if (this.processSendQueue()) this.safeDispatchEvent('drain');
  }

  /** Opens or accepts the stream, unless another frame has done so. */
  sendOpening(): void {
    if (this.#openingFlag !== 0 && this.status === 'open') this.#write(frameTypes.window, 0, 0);
  }

  async sendCloseWrite(): Promise<void> {
    this.#write(frameTypes.window, frameFlags.end, 0);
  }

  sendReset(): void {
    this.#write(frameTypes.window, frameFlags.reset, 0);
  }

  // Yamux has no frames for these. The peer's send window runs out when a stream is not read.
  async sendCloseRead(): Promise<void> {}
  sendPause(): void {}
  sendResume(): void {}

  #write(type: number, flags: number, length: number, data?: Bytes): void {
    const greeting = this.#openingFlag;
    this.#openingFlag = 0;
    this.muxer.write(type, flags | greeting, this.number, length, data);
  }
}
