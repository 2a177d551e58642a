/**
 * Requests and replies on one channel of `/quorate/meetings/1`. The side that has opened it asks. A message goes in
 * pieces, whose first byte says whether more follow.
 */
import * as v from 'valibot';
import { decodeLarge, encodeLarge } from '../../../base/encoding/codec.ts';
import { asError, QuorateError } from '../../../base/errors.ts';
import { describeThrown, reviveThrown, thrownIn } from '../../../base/thrown.ts';
import { channelDuplex, type FrameDuplex } from '../../../p2p/channels/channel-duplex.ts';
import type { Channel } from '../../../p2p/network.ts';
import { maxFrameBytes, maxStep2Bytes, pieceBytes } from '../limits.ts';

/** An update, with room for a state vector. */
const maxMessageBytes = maxStep2Bytes + 2 * maxFrameBytes;
/** Twice what a reconciler asks at once. */
const maxOpenRequests = 16;

const messageSchema = v.tuple([v.number(), v.picklist(['request', 'reply', 'error']), v.unknown()]);
type Message = v.InferOutput<typeof messageSchema>;

export interface MeetingChannelParts {
  /** Undefined on the side that asks. */
  readonly serve?: (request: unknown) => Promise<unknown>;
  readonly onMalformed: (reason: string) => void;
  readonly onEnd?: () => void;
}

export class MeetingChannel {
  readonly #channel: Channel;
  readonly #parts: MeetingChannelParts;
  readonly #sink: FrameDuplex['sink'];
  readonly #asked = new Map<number, PromiseWithResolvers<unknown>>();
  #sending: Promise<void> = Promise.resolve();
  #lastId = 0;
  #serving = 0;
  #endedBy: QuorateError | undefined;

  constructor(channel: Channel, parts: MeetingChannelParts) {
    const { source, sink } = channelDuplex(channel);
    this.#channel = channel;
    this.#parts = parts;
    this.#sink = sink;
    this.#read(source).then(this.end, this.end);
  }

  get isOpen(): boolean {
    return this.#endedBy === undefined;
  }

  get isIdle(): boolean {
    return this.#asked.size === 0;
  }

  /** Rejects with the peer's error, or with `PEER_UNREACHABLE`. The reply is not checked. */
  async ask(request: unknown): Promise<unknown> {
    if (this.#endedBy !== undefined) throw this.#endedBy;
    const asked = Promise.withResolvers<unknown>();
    void this.#send([++this.#lastId, 'request', request]);
    this.#asked.set(this.#lastId, asked);
    return asked.promise;
  }

  /** Ends the channel, for the peer's violation of the protocol. Returns the error of the open requests. */
  refuse(reason: string): QuorateError {
    this.#parts.onMalformed(reason);
    return this.end(new Error(`The peer sent a ${reason}.`));
  }

  readonly end = (cause?: unknown): QuorateError => {
    if (this.#endedBy !== undefined) return this.#endedBy;
    this.#endedBy = new QuorateError('PEER_UNREACHABLE', 'The channel to the other holder has ended.', {}, { cause });
    if (cause === undefined) void this.#channel.close();
    else this.#channel.abort(asError(cause));
    for (const { reject } of this.#asked.values()) reject(this.#endedBy);
    this.#asked.clear();
    this.#parts.onEnd?.();
    return this.#endedBy;
  };

  #send(message: Message): Promise<void> {
    const whole = encodeLarge('The changes of a document', message, maxMessageBytes);
    async function* pieces(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < whole.length; at += pieceBytes)
        yield Buffer.concat([
          Uint8Array.of(Number(at + pieceBytes < whole.length)),
          whole.subarray(at, at + pieceBytes),
        ]);
    }
    this.#sending = this.#sending.then(() => this.#sink(pieces())).catch((error) => void this.end(error));
    return this.#sending;
  }

  async #read(frames: AsyncIterable<Uint8Array>): Promise<void> {
    let pieces: Uint8Array[] = [];
    for await (const frame of frames) {
      const hasMore = frame[0] === 1;
      if (hasMore && frame.length <= pieceBytes) throw this.refuse('short piece');
      if (pieces.push(frame.subarray(1)) > maxMessageBytes / pieceBytes) throw this.refuse('message that is too long');
      if (hasMore) continue;
      const decoded = decodeLarge(Buffer.concat(pieces));
      pieces = [];
      if (!decoded.ok || !v.is(messageSchema, decoded.value)) throw this.refuse('malformed message');
      this.#take(decoded.value);
    }
  }

  #take([id, sort, body]: Message): void {
    const { serve } = this.#parts;
    if (sort === 'request' && serve !== undefined) {
      if (this.#serving >= maxOpenRequests) throw this.refuse('request too many');
      void this.#serve(id, serve(body));
      return;
    }
    const asked = this.#asked.get(id);
    if (asked === undefined || sort === 'request') throw this.refuse('message out of turn');
    this.#asked.delete(id);
    if (sort === 'reply') asked.resolve(body);
    else asked.reject(reviveThrown(thrownIn(body)));
  }

  /** A request counts until its reply has left, so a peer that does not read cannot pile replies up. */
  async #serve(id: number, replying: Promise<unknown>): Promise<void> {
    this.#serving += 1;
    try {
      await this.#send([id, 'reply', await replying]);
    } catch (error) {
      await this.#send([id, 'error', describeThrown(error)]);
    } finally {
      this.#serving -= 1;
    }
  }
}
