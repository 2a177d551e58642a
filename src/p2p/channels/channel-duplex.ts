/**
 * A `Channel` as a source and a sink for `it-pipe`, with backpressure in both. The channel is paused when the reader
 * falls behind, and the writer waits for `drained` when the peer falls behind.
 *
 * A channel cannot be half-closed, so it stays open after the last frame is written. The protocol on top decides
 * when both sides are done, and its driver closes the channel.
 */

import { type Channel, keptFrameBytes } from '../network.ts';

/** The channel is paused when more than this is buffered for the reader. An estimate: a few round trips of data. */
const readAheadBytes = 262_144;

export interface FrameDuplex {
  /** The peer's frames. Can be iterated once. Throws if the channel ends with an error. */
  readonly source: AsyncGenerator<Uint8Array, void, undefined>;
  /** Sends all frames; rejects when the channel closes before that. */
  sink(frames: AsyncIterable<Uint8Array>): Promise<void>;
}

/** Wraps a channel, and starts listening to it immediately. */
export function channelDuplex(channel: Channel): FrameDuplex {
  const inbox = new Inbox(channel);
  channel.listen({ onFrame: (frame) => inbox.push(frame), onClose: (error) => inbox.end(error) });
  return { source: inbox.frames(), sink: channelSink(channel) };
}

/** The sending half alone, for a channel that has another listener. */
export function channelSink(channel: Channel): FrameDuplex['sink'] {
  return async (frames) => {
    for await (const frame of frames) {
      if (!channel.send(frame)) await channel.drained();
    }
  };
}

/** A stage of a pipeline that maps each item. It takes the next item only when the next stage asks for one. */
export function mapping<A, B>(map: (item: A) => B | Promise<B>): (source: AsyncIterable<A>) => AsyncGenerator<B> {
  return async function* (source) {
    for await (const item of source) yield map(item);
  };
}

class Inbox {
  readonly #channel: Channel;
  readonly #frames: Uint8Array[] = [];
  #bytes = 0;
  #paused = false;
  #abandoned = false;
  #ended: { readonly error: Error | undefined } | undefined;
  #wake: (() => void) | undefined;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  push(frame: Uint8Array): void {
    if (this.#abandoned) return;
    this.#frames.push(frame);
    this.#bytes += frame.length + keptFrameBytes;
    if (this.#bytes > readAheadBytes && !this.#paused) {
      this.#paused = true;
      this.#channel.pause();
    }
    this.#wake?.();
  }

  end(error: Error | undefined): void {
    this.#ended = { error };
    this.#wake?.();
  }

  async *frames(): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      for (;;) {
        const frame = this.#frames.shift();
        if (frame !== undefined) {
          this.#took(frame);
          yield frame;
        } else if (this.#ended !== undefined) {
          if (this.#ended.error !== undefined) throw this.#ended.error;
          return;
        } else {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
        }
      }
    } finally {
      // The reader has stopped. Later frames are dropped, so the channel must not stay paused.
      this.#abandoned = true;
      this.#frames.length = 0;
      this.#resume();
    }
  }

  #took(frame: Uint8Array): void {
    this.#bytes -= frame.length + keptFrameBytes;
    if (this.#bytes <= readAheadBytes) this.#resume();
  }

  #resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#channel.resume();
  }
}

export interface MessageExchange<Said, Heard> {
  /** The messages that this side sends. Producing one may wait for a message from the peer. */
  readonly outgoing: AsyncIterable<Said>;
  encode(message: Said): Uint8Array;
  /** Throws for a frame that is not a valid message. */
  decode(frame: Uint8Array): Heard;
  /** Consumes the peer's messages, and returns after the last expected one. Later frames are dropped. */
  receive(messages: AsyncIterable<Heard>): Promise<void>;
}

/**
 * Exchanges messages over a channel until both sides are done. Rejects if sending or receiving fails, or if the channel
 * ends early. The caller must close or abort the channel.
 */
export async function exchangeMessages<Said, Heard>(
  channel: Channel,
  parts: MessageExchange<Said, Heard>,
): Promise<void> {
  const { source, sink } = channelDuplex(channel);
  const encode = mapping(parts.encode);
  const decode = mapping(parts.decode);
  await Promise.all([sink(encode(parts.outgoing)), parts.receive(decode(source))]);
}
