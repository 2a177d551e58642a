/** A conversation over a channel, as one pipeline in each direction. */
import { pipe } from 'it-pipe';
import type { Channel } from '../network.ts';
import { channelDuplex, mapping } from './channel-duplex.ts';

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
  await Promise.all([
    pipe(parts.outgoing, mapping(parts.encode), sink),
    pipe(source, mapping(parts.decode), parts.receive),
  ]);
}
