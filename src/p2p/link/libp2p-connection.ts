/** The frames of a link on a connection that Noise has secured. */

import type { MessageStream } from '@libp2p/interface';
import { Writer } from '../../base/encoding/byte-fields.ts';
import { asError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { GuardedConnection } from '../libp2p/connection.ts';
import { FrameParser } from '../libp2p/frames.ts';
import { setReading } from '../libp2p/message-streams.ts';
import { Allowance } from '../limits/allowance.ts';
import type { ChannelReceiver } from '../network.ts';
import type { LinkConnection } from './transport.ts';
import { maxFrameBytes, maxWindowBytes } from './transport.ts';

/**
 * Frames that a node reads from one link in a second. Further ones wait.
 * @limit Links
 */
const maxFramesPerSecond = 10_000;
/** Noise decrypts only whole messages, so a longer one would hide the progress of a slow link. */
const batchBytes = 2_048;
/** Frames up to this length, such as the ping behind a part, join a full batch. */
const tinyFrameBytes = 16;
/** How long the peer may take to accept the last frames. */
const closeTimeoutMs = 1_000;

export interface Secured {
  readonly below: GuardedConnection;
  readonly stream: MessageStream;
  readonly binding: Uint8Array;
}

export class Libp2pLinkConnection implements LinkConnection {
  readonly binding: Uint8Array;
  readonly isOutbound: boolean;
  readonly admit: () => void;
  readonly #clock: Clock;
  readonly #below: GuardedConnection;
  readonly #stream: MessageStream;
  readonly #ended = Promise.withResolvers<Error | undefined>();
  #batch: Writer | undefined;
  #batchBytes = 0;

  constructor({ below, stream, binding }: Secured, clock: Clock, admit: () => void) {
    this.binding = binding;
    this.isOutbound = below.direction === 'outbound';
    this.admit = admit;
    this.#clock = clock;
    this.#below = below;
    this.#stream = stream;
    // Only a peer that sends without reading can fill this buffer. That aborts its connection.
    stream.maxWriteBufferLength = 2 * maxWindowBytes;
    below.addEventListener('close', ({ error }) => this.#ended.resolve(error));
    if (below.status !== 'open') this.#ended.resolve(undefined);
  }

  listen(receiver: ChannelReceiver): void {
    const frames = new Allowance(this.#clock, maxFramesPerSecond, maxFramesPerSecond);
    const parser = new FrameParser(maxFrameBytes, (frame) => {
      frames.take(1);
      receiver.onFrame(frame);
    });
    this.#stream.addEventListener('message', ({ data }) => {
      if (this.#below.status === 'closing') return;
      const violation = parser.push(data.subarray());
      if (violation !== undefined) this.#below.abort(new Error(`The peer sent an invalid frame: ${violation}.`));
      else if (frames.left < 0) this.#pause(frames.waitFor(1));
    });
    void this.#ended.promise.then((error) => receiver.onClose(error));
  }

  #pause(ms: number): void {
    if (this.#below.readStatus !== 'readable') return;
    setReading(this.#below, 'pause');
    this.#clock.after(ms, () => setReading(this.#below, 'resume'));
  }

  /** The frames of one tick share a Noise message and a packet. */
  send(frame: Uint8Array): void {
    if (this.#batchBytes >= batchBytes && frame.length > tinyFrameBytes) this.#flush();
    if (this.#batch === undefined) process.nextTick(() => this.#flush());
    this.#batch ??= new Writer();
    this.#batch.bytes(frame);
    this.#batchBytes += frame.length;
  }

  #flush(): void {
    const batch = this.#batch;
    this.#batch = undefined;
    this.#batchBytes = 0;
    if (batch === undefined || this.#below.status !== 'open') return;
    try {
      this.#stream.send(batch.finish());
    } catch (error) {
      this.#below.abort(asError(error));
    }
  }

  close(): void {
    this.#flush();
    this.#below
      .close({ signal: AbortSignal.timeout(closeTimeoutMs) })
      .catch((error: unknown) => this.#below.abort(asError(error)));
  }
}
