/**
 * A minimal etcd client: gRPC over one HTTP/2 connection, with the request encoded by hand.
 * A slow client would understate etcd, so this is the fastest one that was tried. With 64 puts in flight on two cores,
 * it made 5,800 to 7,900 puts per second. In alternating runs, the package `etcd3` made 3,700 to 4,300, and the JSON
 * gateway over `node:http` 3,200 to 3,400. One connection to the leader was faster than two, than one to a follower,
 * and than one to each member.
 */
import { type ClientHttp2Session, connect, constants } from 'node:http2';

const putRequest = {
  ':method': 'POST',
  ':path': '/etcdserverpb.KV/Put',
  'content-type': 'application/grpc',
  te: 'trailers',
};

/** Puts to one member. A lost connection is opened again by the next put. */
export class EtcdClient {
  readonly #url: string;
  #session: ClientHttp2Session | undefined;

  constructor(url: string) {
    this.#url = url;
  }

  /** Resolves when etcd has accepted the put; rejects when it has not, or not within `timeoutMs`. */
  put(key: Uint8Array, value: Uint8Array, timeoutMs?: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = this.#connected().request(putRequest);
      let failure: Error | undefined;
      const timer =
        timeoutMs === undefined ? undefined : setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), timeoutMs);
      // The status is in the trailers, or in the headers if the response has no body.
      const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
        if (headers['grpc-status'] === '0') resolve();
        else if (headers['grpc-status'] !== undefined) failure = new Error(`etcd says: ${headers['grpc-message']}`);
      };
      stream.on('response', onHeaders);
      stream.on('trailers', onHeaders);
      stream.on('error', (error) => {
        failure = error;
      });
      stream.on('close', () => {
        clearTimeout(timer);
        reject(failure ?? new Error('etcd did not answer the put.')); // No effect if the put was accepted.
      });
      stream.resume(); // The body holds the revision, which is not needed.
      stream.end(encodePut(key, value));
    });
  }

  close(): void {
    this.#session?.destroy();
  }

  #connected(): ClientHttp2Session {
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed) {
      this.#session = connect(this.#url);
      this.#session.on('error', () => undefined); // Each put gets the error from its own stream.
    }
    return this.#session;
  }
}

/** Encodes `PutRequest { bytes key = 1; bytes value = 2; }` after gRPC's five-byte prefix (uncompressed, length). */
function encodePut(key: Uint8Array, value: Uint8Array): Buffer {
  const message = Buffer.concat([...field(1, key), ...field(2, value)]);
  const frame = Buffer.alloc(5 + message.length);
  frame.writeUInt32BE(message.length, 1);
  message.copy(frame, 5);
  return frame;
}

function field(number: number, bytes: Uint8Array): Uint8Array[] {
  const head = [(number << 3) | 2];
  let length = bytes.length;
  for (; length > 127; length >>>= 7) head.push((length & 127) | 128);
  return [Uint8Array.of(...head, length), bytes];
}
