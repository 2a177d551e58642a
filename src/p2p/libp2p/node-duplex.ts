import { Duplex } from 'node:stream';
import type { MessageStream } from '@libp2p/interface';
import { readBytes, setReading } from './message-streams.ts';

/**
 * Returns a stream of Node.js that reads and writes a stream of libp2p. Each of the two ends with the other.
 * `toNodeDuplex` of `@libp2p/tls` stops reading while a write waits, so two peers that both send much block each other.
 */
export function duplexOf(stream: MessageStream): Duplex {
  const duplex = new Duplex({
    allowHalfOpen: false,
    read: () => setReading(stream, 'resume'),
    writev(chunks, done) {
      const bytes = chunks.length === 1 ? chunks[0]?.chunk : Buffer.concat(chunks.map(({ chunk }) => chunk));
      // A closed stream drops what is written, and the reader still gets what has arrived.
      if (stream.status !== 'open' || stream.send(bytes)) done();
      else stream.addEventListener('drain', () => done(), { once: true });
    },
    final: (done) => void stream.close().then(() => done(), done),
    destroy(error, done) {
      // Later, because TLS destroys its socket first, and then aborts the stream with the real reason.
      queueMicrotask(() => stream.abort(error ?? new Error('The connection was closed.')));
      done(error);
    },
  });
  readBytes(stream, (bytes) => {
    if (!duplex.push(bytes) && stream.status === 'open') setReading(stream, 'pause');
  });
  stream.addEventListener('close', ({ error }) => {
    if (error !== undefined) duplex.destroy(error);
    else {
      setReading(stream, 'resume');
      duplex.once('end', () => duplex.destroy()).push(null);
    }
  });
  return duplex;
}
