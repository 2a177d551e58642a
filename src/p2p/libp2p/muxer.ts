/**
 * Yamux (github.com/hashicorp/yamux, spec.md) on libp2p's base classes, for peers that may be hostile.
 * test/p2p/libp2p/stock-yamux.test.ts shows why `@libp2p/yamux` is not used.
 *
 * Intuition. A frame is a 12-byte header, followed by data if it has any. Frames are not reassembled: data is passed
 * to its stream as it arrives, and only a partial header is buffered. The outgoing frames of all streams are collected,
 * and written together at the end of the tick. The connection takes only what its link carries soon (send-window.ts),
 * which Yamux's pings measure. While it is full, the streams take turns (fair-queue.ts).
 *
 * Invariants. A peer that is not admitted (a stranger) may open only a few streams, use only the hello protocol, and
 * send only a little data. After the handshake, a connection buffers at most `maxStreams` windows in each direction, even
 * if the data arrives in small chunks. Streams opened faster than `streamsPerSecond` (sessions.ts) are delayed.
 * A peer that violates the protocol, or floods it with frames that have no effect, is disconnected.
 * After a GoAway frame in either direction, no stream is opened. Open ones may finish, unless it reports an error.
 */
import {
  type AbortOptions,
  type MessageStream,
  MuxerClosedError,
  type StreamMuxer,
  type StreamMuxerFactory,
} from '@libp2p/interface';
import { AbstractStreamMuxer } from '@libp2p/utils';
import { asError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Allowance } from '../limits/allowance.ts';
import { FairQueue } from '../limits/fair-queue.ts';
import { SendWindow } from '../limits/send-window.ts';
import { atEndOfTick } from './end-of-tick.ts';
import { plainBytes } from './frames.ts';
import { type Bytes, bytesOf } from './message-streams.ts';
import { frameFlags, frameTypes, MuxedStream, type StreamPort } from './muxed-stream.ts';
import { ProtocolChoice } from './protocol-choice.ts';

const protocol = '/yamux/1.0.0';
const headerBytes = 12;
/** Collected frames are written at once when they reach this size, so that their streams learn of backpressure. */
const maxUnsentBytes = 65_536;
const goAwayCodes = { normal: 0, protocolError: 1, internalError: 2 } as const;
/** Streams each way. An honest peer has 64 for agents at most (further ones share one), and about twenty others. */
const maxStreams = 128;
/** Streams with a large window: 8 MiB together. */
const maxLargeWindows = 8;
/**
 * A peer that does not bound its bytes in flight fills every window, and its urgent frames wait behind all that. It gets
 * a large window only if it fills half of a small one within this time, which takes 2 Mbit/s.
 */
const brisklyMs = 500;
/** Streams that a stranger may open. One is for its hello, and libp2p's own services may have opened others first. */
const maxStrangerStreams = 4;
/** The total bytes that a stranger may send. A hello has about 200. */
const maxStrangerBytes = 16_384;
/** The most chunks that those bytes may arrive in. Each takes time to decrypt. A hello arrives in about ten. */
const maxStrangerPieces = 256;
/** The rate limit for frames that have no effect: pings, empty frames, resets, and frames for closed streams. */
const idleFramesPerSecond = 1_000;
/** This many may be in flight when a stream is reset: a large window full of small frames. */
const idleFrameBurst = 20_000;

/** The peer sent input that no honest peer would send. Throwing this ends the connection. */
export class MuxerViolation extends Error {}

export interface MuxerSettings {
  readonly clock: Clock;
  /**
   * Returns the protocols that a peer may open streams for at this moment.
   * Default: streams are passed on before their protocol is negotiated.
   */
  readonly protocols?: () => readonly string[];
  /** Streams each way. Default 128. */
  readonly maxStreams?: number;
}

type HardenedMuxer = StreamMuxer & Pick<StreamPort, 'admit' | 'heardAt'>;

export function hardenedYamux(settings: MuxerSettings): () => StreamMuxerFactory<HardenedMuxer> {
  return () => ({ protocol, createStreamMuxer: (connection) => new Muxer(connection, settings) });
}

class Muxer extends AbstractStreamMuxer<MuxedStream> implements StreamPort {
  readonly #settings: MuxerSettings;
  readonly #clock: Clock;
  readonly #isDialler: boolean;
  readonly #maxStreams: number;
  readonly #byNumber = new Map<number, MuxedStream>();
  /** Inbound streams whose protocol has not been negotiated yet. */
  readonly #choices = new Map<MuxedStream, ProtocolChoice>();
  readonly #idle: Allowance;
  readonly #window = new SendWindow();
  readonly #queue = new FairQueue<MuxedStream>();
  /** What the stream whose turn it is may send. */
  #turn: { readonly flow: MuxedStream; readonly bytes: number } | undefined;
  heardAt: number;
  #next: number;
  /** Undefined until the peer is admitted. */
  #openings: Allowance | undefined;
  #hasPeerGoneAway = false;
  #hasGoneAway = false;
  /** After a graceful close, frames are still read, because the peer has yet to end its side of each stream. */
  #isReading = true;
  #strangerBytes = 0;
  #strangerPieces = 0;
  /** The start of a header whose rest has not arrived. */
  #head = new Uint8Array(0);
  /** The data frame being received: its stream, its missing bytes, and the flags to apply when it is complete. */
  #target: MuxedStream | undefined;
  #missing = 0;
  #flags = 0;
  #unsent: Uint8Array[] = [];
  #unsentBytes = 0;

  constructor(connection: MessageStream, settings: MuxerSettings) {
    super(connection, { protocol, name: 'yamux' });
    const { clock } = settings;
    this.#settings = settings;
    this.#clock = clock;
    this.#isDialler = connection.direction === 'outbound';
    this.#next = this.#isDialler ? 1 : 2;
    this.#idle = new Allowance(clock, idleFramesPerSecond, idleFrameBurst);
    this.#maxStreams = settings.maxStreams ?? maxStreams;
    this.heardAt = clock.now();
    // Later, because the connection first sends what it has buffered itself.
    connection.addEventListener('drain', () => queueMicrotask(() => this.#giveTurns()));
  }

  admit(openings: Allowance): void {
    this.#openings = openings;
  }

  // Reading.

  onData(data: Bytes): void {
    if (this.#openings === undefined) {
      this.#strangerPieces += 1;
      if (this.#strangerPieces > maxStrangerPieces) throw new MuxerViolation('a hello in too many pieces');
    }
    let bytes = plainBytes(bytesOf(data));
    if (this.#head.length > 0) {
      bytes = plainBytes(Buffer.concat([this.#head, bytes]));
      this.#head = new Uint8Array(0);
    }
    let at = 0;
    while (at < bytes.length && this.#isReading) {
      if (this.#missing > 0) at = this.#onBody(bytes, at);
      else if (at + headerBytes <= bytes.length) {
        this.#onHeader(wordAt(bytes, at), wordAt(bytes, at + 4), wordAt(bytes, at + 8));
        at += headerBytes;
      } else {
        this.#head = bytes.slice(at);
        return;
      }
    }
  }

  /** `kind` has the version, 0, in its first byte, then the type, then two bytes of flags. */
  #onHeader(kind: number, number: number, length: number): void {
    const type = kind >>> 16;
    const flags = kind & 0xffff;
    const carried = type === frameTypes.data ? length : 0;
    if (this.#openings === undefined) {
      this.#strangerBytes += headerBytes + carried;
      if (this.#strangerBytes > maxStrangerBytes) throw new MuxerViolation('more than a hello before it was let in');
    }
    if (flags & frameFlags.open && type <= frameTypes.window) this.#onOpen(number);
    const stream = this.#byNumber.get(number);
    if (flags === 0 && (stream === undefined || length === 0)) this.#countIdle();
    switch (type) {
      case frameTypes.data:
        if (stream?.expects(length) === false) throw new MuxerViolation('more data than its window allows');
        this.#target = stream;
        this.#missing = length;
        this.#flags = flags;
        if (length === 0) this.#onEnd(stream, flags);
        return;
      case frameTypes.window:
        stream?.widen(length);
        this.#onEnd(stream, flags);
        return;
      case frameTypes.ping:
        this.#onPing(flags, length);
        return;
      case frameTypes.goAway:
        this.#onGoAway(length);
        return;
      default:
        throw new MuxerViolation('a frame of unknown type or version');
    }
  }

  #onPing(flags: number, id: number): void {
    if (flags === frameFlags.accept && this.#window.onAnswer(id, this.#clock.now())) {
      this.#giveTurns();
      return;
    }
    this.#countIdle();
    if ((flags & frameFlags.open) === 0) return;
    this.#window.onPeerMark(this.#clock.now());
    this.write(frameTypes.ping, frameFlags.accept, 0, id);
  }

  #onBody(bytes: Uint8Array, at: number): number {
    const end = Math.min(bytes.length, at + this.#missing);
    this.#missing -= end - at;
    const stream = this.#target;
    if (stream !== undefined) this.heardAt = this.#clock.now();
    if (stream !== undefined) this.#deliver(stream, bytes.subarray(at, end));
    if (this.#missing === 0) this.#onEnd(stream, this.#flags);
    return end;
  }

  #deliver(stream: MuxedStream, bytes: Uint8Array): void {
    const choice = this.#choices.get(stream);
    if (choice === undefined) {
      stream.receive(bytes);
      return;
    }
    const heard = choice.receive(bytes, this.#settings.protocols?.() ?? []);
    if (heard === undefined) throw new MuxerViolation('no protocol asked for');
    stream.send(heard.answer);
    if (heard.protocol === undefined) return;
    this.#choices.delete(stream);
    stream.protocol = heard.protocol;
    this.#announce(stream);
    if (heard.rest.length > 0) stream.receive(heard.rest);
  }

  #onEnd(stream: MuxedStream | undefined, flags: number): void {
    if (flags & frameFlags.reset) {
      // A peer could open streams and reset them at once, at no cost to itself.
      this.#countIdle();
      stream?.onRemoteReset();
    } else if (flags & frameFlags.end) stream?.onRemoteCloseWrite();
  }

  #countIdle(): void {
    if (!this.#idle.allows()) throw new MuxerViolation('a flood of frames that change nothing');
  }

  #onOpen(number: number): void {
    if (number === 0 || (number % 2 === 1) === this.#isDialler || this.#byNumber.has(number)) {
      throw new MuxerViolation('a stream with a number that is not free');
    }
    const most = this.#openings === undefined ? maxStrangerStreams : this.#maxStreams;
    if (this.status !== 'open' || this.#count('inbound') >= most) {
      this.#countIdle();
      this.write(frameTypes.window, frameFlags.reset, number, 0);
      return;
    }
    const stream = this.#add(number, 'inbound');
    if (this.#settings.protocols === undefined) this.#announce(stream);
    else this.#choices.set(stream, new ProtocolChoice());
  }

  /** Passes an inbound stream to libp2p once the rate limit allows. Until then its data is buffered in its window. */
  #announce(stream: MuxedStream): void {
    if (this.status !== 'open' || stream.status !== 'open') return;
    const openings = this.#openings;
    if (openings === undefined || openings.allows()) this.onRemoteStream(stream);
    else this.#clock.after(openings.waitFor(1), () => this.#announce(stream));
  }

  // Streams.

  onCreateStream(): MuxedStream {
    if (this.#hasPeerGoneAway) throw new MuxerClosedError('The peer is closing the connection.');
    const most = this.#maxStreams;
    if (this.#count('outbound') >= most) throw new Error(`More than ${most} streams on one connection.`);
    const number = this.#next;
    this.#next += 2;
    const stream = this.#add(number, 'outbound');
    // Usually the first data opens the stream before this runs, which saves a frame.
    atEndOfTick('channel', () => stream.sendOpening());
    return stream;
  }

  #add(number: number, direction: 'inbound' | 'outbound'): MuxedStream {
    const stream = new MuxedStream(this, number, direction, this.log);
    this.#byNumber.set(number, stream);
    const forget = (): void => {
      this.#byNumber.delete(number);
      this.#choices.delete(stream);
      this.#queue.remove(stream);
    };
    stream.addEventListener('close', forget, { once: true });
    return stream;
  }

  #count(direction: 'inbound' | 'outbound'): number {
    let count = 0;
    for (const stream of this.#byNumber.values()) if (stream.direction === direction) count += 1;
    return count;
  }

  allowsLargeWindow(halfFullAfterMs: number): boolean {
    if (halfFullAfterMs > brisklyMs && !this.#window.isMutual) return false;
    let large = 0;
    for (const stream of this.#byNumber.values()) if (stream.hasLargeWindow) large += 1;
    return large < maxLargeWindows;
  }

  // Ending.

  #onGoAway(code: number): void {
    this.#countIdle();
    this.#hasPeerGoneAway = true;
    if (code === goAwayCodes.normal) return;
    this.#hasGoneAway = true; // Nobody is left to read an answer.
    const why = code === goAwayCodes.protocolError ? 'a protocol error' : 'an error of its own';
    throw new Error(`The peer ended the connection because of ${why}.`);
  }

  /** GoAway is sent last, because `@libp2p/yamux` drops what follows it. */
  override async close(options?: AbortOptions): Promise<void> {
    if (this.status !== 'open') return;
    await super.close(options);
    this.#goAway(goAwayCodes.normal);
  }

  /** GoAway is sent first, because the owner of a stream may abort the connection as soon as the stream ends. */
  override abort(error: Error): void {
    this.#isReading = false;
    this.#goAway(error instanceof MuxerViolation ? goAwayCodes.protocolError : goAwayCodes.internalError);
    super.abort(error);
  }

  override onTransportClosed(error?: Error): void {
    this.#isReading = false;
    super.onTransportClosed(error);
  }

  #goAway(code: number): void {
    if (this.#hasGoneAway) return;
    this.#hasGoneAway = true;
    this.write(frameTypes.goAway, 0, 0, code);
    this.flush();
  }

  // Writing.

  takes(bytes: number): boolean {
    return bytes <= this.#window.stepBytes && this.#queue.isEmpty && this.#hasRoom();
  }

  claim(stream: MuxedStream, bytes: number): number {
    const turn = this.#turn;
    if (turn?.flow === stream) {
      this.#turn = undefined;
      return Math.min(bytes, turn.bytes);
    }
    if (this.#queue.isEmpty && this.#hasRoom()) return Math.min(bytes, this.#window.stepBytes);
    return this.#queue.ask(stream, bytes) ? bytes : 0;
  }

  #hasRoom(): boolean {
    const { status, writableNeedsDrain } = this.maConn;
    return status === 'open' && !writableNeedsDrain && this.#window.isOpen(this.#clock.now());
  }

  #giveTurns(): void {
    while (!this.#queue.isEmpty && this.#hasRoom()) {
      this.#turn = this.#queue.next(this.#window.stepBytes);
      this.#turn?.flow.onTurn();
      this.#turn = undefined;
    }
  }

  write(type: number, flags: number, stream: number, length: number, data?: Bytes): void {
    if (this.maConn.status !== 'open') return;
    if (this.#unsentBytes === 0) atEndOfTick('connection', this.flush);
    const header = new Uint8Array(headerBytes);
    setWord(header, 0, (type << 16) | flags);
    setWord(header, 4, stream);
    setWord(header, 8, length);
    this.#unsent.push(header);
    if (data instanceof Uint8Array) this.#unsent.push(data);
    else for (const piece of data ?? []) this.#unsent.push(piece);
    this.#unsentBytes += headerBytes + (data?.length ?? 0);
    // A stranger is sent little, and would count pings against its own limits for strangers.
    const isCounted = data !== undefined && this.#openings !== undefined;
    const mark = isCounted ? this.#window.onSent(length, this.#clock.now()) : undefined;
    if (mark !== undefined) this.write(frameTypes.ping, frameFlags.open, 0, mark);
    else if (this.#unsentBytes >= maxUnsentBytes) this.flush();
  }

  readonly flush = (): void => {
    if (this.#unsentBytes === 0) return;
    // In one piece, because TLS would make a record and a system call of each.
    const bytes = Buffer.concat(this.#unsent, this.#unsentBytes);
    this.#unsent = [];
    this.#unsentBytes = 0;
    try {
      // Not the base class's `send`, which would stop the urgent streams too when the connection is full.
      if (this.maConn.status === 'open') this.maConn.send(bytes);
    } catch (error) {
      this.maConn.abort(asError(error));
    }
  };
}

// Not with a DataView: asking a small array for its buffer moves it off the heap.
function wordAt(bytes: Uint8Array, at: number): number {
  let word = 0;
  for (let index = at; index < at + 4; index++) word = word * 256 + (bytes[index] as number);
  return word;
}

function setWord(bytes: Uint8Array, at: number, word: number): void {
  for (let index = 0; index < 4; index++) bytes[at + index] = word >>> (24 - 8 * index);
}
