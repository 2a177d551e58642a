/** Frames of Yamux written by hand, and a listener's muxer to feed them to. */
import type { MessageStream, Stream, StreamMuxer, StreamMuxerFactory } from '@libp2p/interface';
import { multiaddrConnectionPair } from '@libp2p/utils';

export const data = { type: 0, open: 1, reset: 8 };
export const window = 1;
export const ping = 2;
export const goAway = 3;

export function frame(type: number, flags: number, stream: number, length: number, body = new Uint8Array(0)): Buffer {
  const header = Buffer.alloc(12);
  header[1] = type;
  header.writeUInt16BE(flags, 2);
  header.writeUInt32BE(stream, 4);
  header.writeUInt32BE(length, 8);
  return Buffer.concat([header, body]);
}

export function fedByHand<Muxer extends StreamMuxer>(
  factory: StreamMuxerFactory<Muxer>,
): {
  readonly streams: Stream[];
  readonly muxer: Muxer;
  readonly connection: MessageStream;
  readonly answers: () => Buffer;
  feed(bytes: Uint8Array): void;
  readonly ended: () => Error | undefined;
} {
  const [peer, connection] = multiaddrConnectionPair();
  const muxer = factory.createStreamMuxer(connection);
  const streams: Stream[] = [];
  muxer.addEventListener('stream', ({ detail }) => streams.push(detail));
  const answers: Uint8Array[] = [];
  peer.addEventListener('message', ({ data: bytes }) => answers.push(bytes.slice()));
  let error: Error | undefined;
  connection.addEventListener('close', (event) => {
    error = event.error;
  });
  return {
    streams,
    muxer,
    connection,
    answers: () => Buffer.concat(answers),
    feed: (bytes) => void connection.dispatchEvent(new MessageEvent('message', { data: bytes })),
    ended: () => error,
  };
}
