/**
 * One channel to a peer, for all documents. Small frames are sent at once. Large answers take turns, and go in pieces
 * as fast as the peer reads, so small frames pass between the pieces. A peer that costs too much time is read more
 * slowly, which slows it down and loses nothing.
 */

import { pipe } from 'it-pipe';
import { asError } from '../../base/errors.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import type { TokenBucket } from '../../base/runtime/token-bucket.ts';
import { channelDuplex } from '../../p2p/channels/channel-duplex.ts';
import { whenDrained } from '../../p2p/channels/drain-waiters.ts';
import type { Channel } from '../../p2p/network.ts';
import { decodeFrame, encodeFrame, type Frame, type Message } from './frames.ts';
import { maxBacklogBytes, pieceBytes } from './limits.ts';

/** A peer that keeps asking and does not read loses its channel when this much waits for it. */
const maxUnreadBytes = 16 * 1024 * 1024;
/** The least that a frame is charged, in milliseconds. It makes the limit hold in virtual time too. */
const leastCostMs = (bytes: number): number => 0.01 + bytes / 100_000;

/** A sync step 2 that waits for its turn. */
export interface Answer {
  name(): string;
  /** Computes it. Returns undefined if it is no longer wanted. */
  begin(): Uint8Array | undefined;
  isWanted(): boolean;
  onSent(): void;
}

export interface DocumentChannelParts {
  readonly clock: Clock;
  /** The milliseconds of this node's time that the peer may use. */
  readonly budget: TokenBucket;
  /** Of an answer in pieces, each piece is reported, and then the whole as `step2`. */
  readonly onFrame: (frame: Frame) => void;
  /** Reports whether this node waits for an answer about that document. Other pieces are not kept. */
  readonly isAsked: (name: string) => boolean;
  readonly onMalformed: (reason: string) => void;
  readonly onError: (error: unknown) => void;
  readonly onClosed: () => void;
}

export class DocumentChannel {
  /** Grows whenever the peer sends or reads something. */
  progress = 0;
  readonly #channel: Channel;
  readonly #parts: DocumentChannelParts;
  readonly #closed = new AbortController();
  readonly #answers = new Set<Answer>();
  readonly #drainListeners = new Set<() => void>();
  #isAnswering = false;
  /** The bytes sent since the channel's buffer became full. Undefined while it is not. */
  #backlog: number | undefined;
  #coming: { readonly name: string; readonly total: number; readonly pieces: Uint8Array[] } | undefined;

  constructor(channel: Channel, parts: DocumentChannelParts) {
    this.#channel = channel;
    this.#parts = parts;
    // The only errors that reach here are those that ended the channel. Its owner opens another.
    const end = (error?: unknown): void => this.abort(asError(error ?? 'The peer has closed the channel.'));
    pipe(channelDuplex(channel).source, (frames) => this.#read(frames)).then(end, end);
  }

  /** True if the peer is so far behind that it should get no more updates. */
  get isCongested(): boolean {
    return (this.#backlog ?? 0) > maxBacklogBytes;
  }

  /** Calls `listener` once, when a congested channel has drained. */
  onDrain(listener: () => void): void {
    this.#drainListeners.add(listener);
  }

  /** Returns false if the channel's buffer is full. The frame is sent all the same. */
  send(frame: Uint8Array): boolean {
    if (this.#channel.send(frame)) return true;
    if (this.#channel.closed) return false;
    if (this.#backlog === undefined) {
      void whenDrained(this.#channel).then((isOpen) => isOpen && this.#onDrained());
    }
    this.#backlog = (this.#backlog ?? 0) + frame.length;
    if (this.#backlog > maxUnreadBytes) this.abort(new Error('The peer does not read.'));
    return false;
  }

  answer(answer: Answer): void {
    this.#answers.add(answer);
    if (this.#isAnswering) return;
    this.#isAnswering = true;
    pipe(this.#due(), inPieces, (frames) => this.#write(frames)).catch((error) => {
      if (!this.#channel.closed) this.#fail(error);
    });
  }

  withdraw(answer: Answer): void {
    this.#answers.delete(answer);
  }

  /** Ends the channel after the frames that were sent. */
  async close(): Promise<void> {
    const closing = this.#channel.close();
    this.#end(new Error('The channel is no longer needed.'));
    await closing;
  }

  abort(reason: Error): void {
    if (this.#closed.signal.aborted) return;
    this.#channel.abort(reason);
    this.#end(reason);
  }

  #end(reason: Error): void {
    if (this.#closed.signal.aborted) return;
    this.#closed.abort(reason);
    this.#parts.onClosed();
  }

  #fail(error: unknown): void {
    this.#parts.onError(error);
    this.abort(asError(error));
  }

  #onDrained(): void {
    this.#backlog = undefined;
    this.progress += 1;
    const listeners = [...this.#drainListeners];
    this.#drainListeners.clear();
    for (const listener of listeners) listener();
  }

  async *#due(): AsyncGenerator<readonly [Answer, Uint8Array]> {
    for (const answer of this.#answers) {
      await this.#untilAffordable();
      if (!this.#answers.delete(answer)) continue;
      const bytes = this.#charged(0, () => answer.begin());
      if (bytes === undefined) continue;
      yield [answer, bytes];
      answer.onSent();
    }
    this.#isAnswering = false;
  }

  async #write(frames: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const frame of frames) if (!this.send(frame)) await this.#channel.drained();
  }

  async #read(frames: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const bytes of frames) {
      const waiting = this.#untilAffordable();
      if (waiting !== undefined) await waiting;
      if (this.#closed.signal.aborted) return;
      this.progress += 1;
      try {
        this.#charged(bytes.length, () => this.#take(decodeFrame(bytes)));
      } catch (error) {
        this.#fail(error);
      }
    }
  }

  #take(frame: Frame | undefined): void {
    if (frame === undefined) {
      this.#parts.onMalformed('malformed frame');
      this.abort(new Error('The peer sent a malformed frame.'));
      return;
    }
    this.#parts.onFrame(frame);
    if (frame.type !== 'piece') return;
    const { name, total, offset } = frame;
    if (offset === 0) this.#coming = { name, total, pieces: [] };
    const coming = this.#coming;
    const isNext = coming?.name === name && coming.total === total && offset === coming.pieces.length * pieceBytes;
    // Pieces may belong to a session that has ended meanwhile, so this is no fault.
    if (!isNext || !this.#parts.isAsked(name)) this.#coming = undefined;
    else if (coming.pieces.push(frame.bytes) * pieceBytes >= total) {
      this.#coming = undefined;
      this.#parts.onFrame({ name, type: 'step2', bytes: joined(coming.pieces, total) });
    }
  }

  #untilAffordable(): Promise<void> | undefined {
    const { clock, budget } = this.#parts;
    const waitMs = budget.waitMs(0, 0, clock.now());
    return waitMs > 0 ? pause(clock, waitMs, this.#closed.signal) : undefined;
  }

  #charged<T>(bytes: number, run: () => T): T {
    const { clock, budget } = this.#parts;
    const began = clock.now();
    const result = run();
    const now = clock.now();
    budget.spend(Math.max(now - began, leastCostMs(bytes)), now);
    return result;
  }
}

async function* inPieces(answers: AsyncIterable<readonly [Answer, Uint8Array]>): AsyncGenerator<Uint8Array> {
  for await (const [answer, whole] of answers) {
    const total = whole.length;
    for (let offset = 0; offset < total && answer.isWanted(); offset += pieceBytes) {
      const bytes = whole.subarray(offset, offset + pieceBytes);
      const message: Message = total <= pieceBytes ? { type: 'step2', bytes } : { type: 'piece', total, offset, bytes };
      yield encodeFrame(answer.name(), message);
    }
  }
}

function joined(pieces: readonly Uint8Array[], total: number): Uint8Array {
  const whole = new Uint8Array(total);
  for (const [index, piece] of pieces.entries()) whole.set(piece, index * pieceBytes);
  return whole;
}
