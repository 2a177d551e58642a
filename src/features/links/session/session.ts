/**
 * Requests in both directions over one connection of a link (docs/protocol/link-frames.md). A session does not know who
 * its peer is. Its owner finds that out with ordinary requests, under tight limits, and then calls `admit`.
 */

import { MalformedFrame } from '../../../base/encoding/payload-reader.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Pace } from '../../../base/links/pace.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { steadyNow, type Timer } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { LinkConnection } from '../../../p2p/link/transport.ts';
import type { PeerChunks } from '../chunks/chunk-cache.ts';
import { areSound, smallBytes } from '../chunks/outline.ts';
import type { LinkCallOptions } from '../wire/links.ts';
import { type Announced, announcedBy, decodeFrame, type Frame, type FrameOf, transferOf } from './frames.ts';
import { InboundTransfer } from './inbound-transfer.ts';
import { Keepalive } from './keepalive.ts';
import { Outbound } from './outbound.ts';
import { type Deliver, Reassembly } from './reassembly.ts';
import { RequestLimiter, type RequestLimits } from './request-limiter.ts';
import { Requester } from './requester.ts';
import { type RequestHandler, Responder } from './responder.ts';
import { Sender } from './sender.ts';
import { readError, writeError } from './values.ts';

/**
 * The time for the two sides of a new link connection to prove who they are. After that, it is closed.
 * @limit Links
 */
const admissionTimeoutMs = 30_000;
/**
 * All that one side of a link may send before it has proved who it is. More closes the connection.
 * @limit Links
 */
const maxUnprovenBytes = 131_072;
/**
 * Frames that one side of a link may send before it has proved who it is. More close the connection.
 * @limit Links
 */
const maxUnprovenFrames = 512;
const strangerLimits: RequestLimits = { requestsPerSecond: 0.5, openRequests: 4, maxBytes: maxUnprovenBytes };

export interface SessionLimits extends RequestLimits {
  /** The size of one reply or item from the peer. Default: `maxBytes`. */
  readonly maxReplyBytes?: number;
}

export class LinkSession {
  /** Resolves with the reason that either side gave to `close`, or else with a `PEER_UNREACHABLE`. Never rejects. */
  readonly closed: Promise<Error>;
  readonly #closed = Promise.withResolvers<Error>();
  readonly #connection: LinkConnection;
  readonly #runtime: Pick<Runtime, 'clock' | 'onError'>;
  readonly #sender: Sender;
  readonly #outbound: Outbound;
  readonly #inbound = new Map<number, InboundTransfer>();
  readonly #reassembly = new Reassembly();
  readonly #requester: Requester;
  readonly #responder: Responder;
  readonly #limiter: RequestLimiter;
  readonly #keepalive: Keepalive;
  readonly #alarm: Alarm;
  #limits: SessionLimits = strangerLimits;
  /** What the peer has sent. Undefined once it is admitted. */
  #stranger: { bytes: number; frames: number; readonly deadline: Timer } | undefined;
  #chunks: PeerChunks | undefined;
  #isOpen = true;

  constructor(
    connection: LinkConnection,
    runtime: Pick<Runtime, 'clock' | 'onError'>,
    handle: RequestHandler,
    pace?: Pace,
  ) {
    const { clock } = runtime;
    this.closed = this.#closed.promise;
    this.#connection = connection;
    this.#runtime = runtime;
    this.#sender = new Sender(clock, (frame) => connection.send(frame));
    this.#outbound = new Outbound(clock, this.#sender, (error) => this.#fail(error));
    this.#limiter = new RequestLimiter(strangerLimits, clock.now());
    this.#responder = new Responder(clock, this.#outbound, this.#limiter, handle);
    this.#requester = new Requester(this.#outbound, {
      onOpen: () => {
        this.#keepalive.onRequest(steadyNow(clock));
        this.#alarm.set(this.#keepalive.dueAt);
      },
      onEnd: (id, stillOpen) => {
        this.#discard(transferOf('reply', id));
        if (stillOpen === 0) this.#keepalive.onAllAnswered();
      },
    });
    this.#keepalive = new Keepalive(connection.isOutbound, steadyNow(clock), pace);
    const steady = { now: () => steadyNow(clock), after: clock.after.bind(clock) };
    this.#alarm = new Alarm(steady, () => this.#checkSilence());
    this.#alarm.set(this.#keepalive.dueAt);
    const onLate = (): void => this.close(ended(`its handshake took more than ${admissionTimeoutMs} ms`));
    this.#stranger = { bytes: 0, frames: 0, deadline: clock.after(admissionTimeoutMs, onLate) };
    connection.listen({
      onFrame: (frame) => this.#receive(frame),
      onClose: (error) => this.#end(ended(error === undefined ? 'the other side closed it' : 'it broke', error)),
    });
    if (this.#keepalive.speaksFirst) this.#tellPace();
  }

  get pace(): Pick<Keepalive, 'unnoticedMs'> {
    return this.#keepalive;
  }

  /** Sets `Keepalive.stretch`. */
  stretchPings(stretch: number): void {
    this.#keepalive.stretch = stretch;
    if (this.#isOpen) this.#alarm.set(this.#keepalive.dueAt);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /**
   * Replaces the limits of a stranger with those of a grant. Call it again when the grant changes. With `chunks`, the
   * peer's large values resume where an earlier session has left them.
   */
  admit(limits: SessionLimits, chunks?: PeerChunks): void {
    if (chunks !== undefined && this.#chunks === undefined) this.#sender.sendNow({ type: 'resumes' });
    this.#chunks ??= chunks;
    this.#stranger?.deadline.cancel();
    this.#stranger = undefined;
    this.#connection.admit();
    this.#limits = limits;
    this.#limiter.setLimits(limits, this.#runtime.clock.now());
  }

  /**
   * Resolves with the first reply, unchecked, or rejects with the peer's error or the signal's reason. If the session
   * ends, it rejects with `NOT_DELIVERED` or `UNKNOWN_OUTCOME`, whose `cause` is the reason.
   */
  async ask(name: string, input: unknown, options: LinkCallOptions = {}): Promise<unknown> {
    for await (const reply of this.follow(name, input, options)) return reply;
    return undefined;
  }

  /** Like `ask`, for all replies. The first read sends the request, and leaving the loop cancels it. */
  follow(name: string, input: unknown, options: LinkCallOptions = {}): AsyncIterable<unknown> {
    return this.#requester.request(name, input, options);
  }

  /** As `Links.preload`. The peer sees a request that is cancelled after its chunks. */
  async preload(value: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    if (!this.#outbound.canResume) return false;
    if (value.length <= smallBytes) return true;
    for await (const _ of this.#requester.request('', value, { signal, isPreload: true })) break;
    return true;
  }

  /** Ends all requests in both directions, and tells the peer why. */
  close(reason: Error = ended('it was closed')): void {
    if (this.#isOpen) this.#sender.sendNow({ type: 'close', bytes: writeError(reason) });
    this.#end(reason);
  }

  #end(reason: Error): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#closed.resolve(reason);
    this.#alarm.cancel();
    this.#stranger?.deadline.cancel();
    this.#connection.close();
    this.#requester.close(reason);
    this.#responder.close(reason);
    for (const transfer of this.#inbound.values()) transfer.end();
  }

  #tellPace(): void {
    this.#sender.sendNow({ type: 'pace', ...this.#keepalive.stated });
  }

  #checkSilence(): void {
    const verdict = this.#keepalive.check(steadyNow(this.#runtime.clock));
    if (verdict === 'ping') this.#sender.ping();
    if (verdict === 'dead') this.close(ended(`a ping got no answer within ${this.#keepalive.timeoutMs} ms`));
    else this.#alarm.set(this.#keepalive.dueAt);
  }

  #receive(bytes: Uint8Array): void {
    if (!this.#isOpen) return;
    this.#keepalive.onFrame(steadyNow(this.#runtime.clock));
    this.#alarm.set(this.#keepalive.dueAt);
    try {
      this.#chargeStranger(bytes.length);
      const frame = decodeFrame(bytes);
      if (frame === 'malformed') throw new MalformedFrame('a malformed frame');
      if (frame !== 'unknown') this.#dispatch(frame);
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const isPeersFault = error instanceof MalformedFrame;
    this.close(ended(isPeersFault ? `it carried ${error.message}` : 'a frame could not be handled'));
    if (!isPeersFault) this.#runtime.onError(error, 'reading from a link');
  }

  #chargeStranger(bytes: number): void {
    const sent = this.#stranger;
    if (sent === undefined) return;
    sent.bytes += bytes;
    sent.frames += 1;
    if (sent.bytes > maxUnprovenBytes || sent.frames > maxUnprovenFrames) {
      throw new MalformedFrame('too much data before its handshake was complete');
    }
  }

  #dispatch(frame: Frame): void {
    switch (frame.type) {
      case 'ping':
        this.#sender.sendNow({ type: 'pong' });
        break;
      case 'pong':
        this.#sender.onPong();
        break;
      case 'pace':
        if (this.#keepalive.onPace(frame)) this.#tellPace();
        this.#alarm.set(this.#keepalive.dueAt);
        break;
      case 'close':
        this.#end(readError(frame.bytes));
        break;
      case 'request':
      case 'reply':
      case 'item':
      case 'error':
        this.#reassembly.onHead(frame, this.#receiverOf(frame));
        break;
      case 'part':
        this.#reassembly.onPart(frame);
        break;
      case 'end':
        this.#requester.onEnd(frame.id);
        break;
      case 'cancel':
        this.#discard(transferOf('request', frame.id));
        this.#responder.cancel(frame.id);
        break;
      case 'credit':
        this.#responder.onCredit(frame.id, frame.amount);
        break;
      case 'resumes':
        this.#outbound.canResume = true;
        break;
      case 'outline':
        this.#onOutline(frame);
        break;
      case 'want':
        this.#outbound.onWant(frame);
        break;
      case 'piece':
        this.#inbound.get(frame.transfer)?.onPiece(frame);
        break;
      case 'taken':
        this.#outbound.onTaken(frame.transfer);
        break;
      case 'rest':
        this.#reassembly.onHead(frame, this.#inbound.get(frame.id)?.onRest(frame.length));
        break;
    }
  }

  /** Returns undefined for a value that is refused, or no longer wanted. */
  #receiverOf(value: Announced, arriving = 0): Deliver | undefined {
    const { maxBytes, maxReplyBytes = maxBytes } = this.#limits;
    if (value.type === 'request') return this.#responder.onHead(value, maxBytes, arriving);
    return this.#requester.onHead(value, maxReplyBytes);
  }

  #onOutline(outline: FrameOf<'outline'>): void {
    const { transfer, spans, length } = outline;
    if (this.#chunks === undefined || this.#inbound.has(transfer) || !areSound(spans, length)) {
      throw new MalformedFrame('an invalid outline');
    }
    const deliver = this.#receiverOf(announcedBy(outline), this.#inbound.size);
    if (deliver === undefined) return;
    const inbound = new InboundTransfer({
      clock: this.#runtime.clock,
      chunks: this.#chunks,
      outline,
      deliver,
      send: (frame) => this.#sender.sendNow(frame),
      onEnd: () => this.#inbound.delete(transfer),
      onError: (error) => this.#fail(error),
    });
    this.#inbound.set(transfer, inbound);
  }

  #discard(transfer: number): void {
    this.#reassembly.discard(transfer);
    this.#inbound.get(transfer)?.end();
  }
}

export function ended(why: string, cause?: unknown): QuorateError {
  return new QuorateError('PEER_UNREACHABLE', `The connection has ended: ${why}.`, { why }, { cause });
}
