/**
 * Where a peer's streams enter a connection. A gate offers the peer only the protocols that it may use at the moment,
 * so that it cannot even learn which others exist. It stays shut until the connection has its session.
 *
 * Our Yamux negotiates protocols and limits strangers itself. A transport that brings its own muxer, such as QUIC,
 * gets the same from `ForeignMuxerGate`.
 */
import type {
  Connection,
  MessageStream,
  Stream,
  StreamMessageEvent,
  StreamMuxer,
  StreamMuxerFactory,
} from '@libp2p/interface';
import { asError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Allowance } from '../limits/allowance.ts';
import { setReading } from './message-streams.ts';
import { hardenedYamux, MuxerViolation } from './muxer.ts';
import { ProtocolChoice } from './protocol-choice.ts';

/** The streams that a stranger may open in all, through a foreign muxer's gate. */
const maxStrangerOpenings = 8;
/** The streams of one connection that may be waiting at a foreign muxer's gate. */
const maxWaiting = 128;
/** How long such a stream may take to name its protocol. */
const waitingMs = 10_000;

export interface GatePolicy {
  protocols(): readonly string[];
  /** Returns a promise while the peer's `accept` is due. Streams that are not ordered can overtake it. */
  decision(): Promise<unknown> | undefined;
}

export interface ProtocolGate {
  /** When the peer last sent something. */
  readonly heardAt: number;
  open(policy: GatePolicy): void;
  /** Lifts the limits for strangers. The peer may now open streams at the rate that `openings` allows. */
  admit(openings: Allowance): void;
  /** Counts the data of a stream for `heardAt`. The stream must have its reader already. */
  watch(stream: Stream): void;
}

/** A connection does not show its muxer, but it shows the muxer's list of streams. */
const gates = new WeakMap<Stream[], ProtocolGate>();

export function gateOf(connection: Connection): ProtocolGate | undefined {
  return gates.get(connection.streams);
}

/** Returns our Yamux, with a gate for each connection. */
export function yamuxWithGate(clock: Clock): () => StreamMuxerFactory {
  const yamux = (protocols: () => readonly string[]) => hardenedYamux({ clock, protocols })();
  const createStreamMuxer = (connection: MessageStream): StreamMuxer => {
    let policy: GatePolicy | undefined;
    connection.pause();
    const muxer = yamux(() => policy?.protocols() ?? []).createStreamMuxer(connection);
    gates.set(muxer.streams, {
      get heardAt() {
        return muxer.heardAt;
      },
      open(given) {
        policy = given;
        // Not at once: the other listeners must learn of the connection before its data can end it.
        queueMicrotask(() => setReading(connection, 'resume'));
      },
      admit: (openings) => muxer.admit(openings),
      watch: () => undefined,
    });
    return muxer;
  };
  return () => ({ protocol: yamux(() => []).protocol, createStreamMuxer });
}

/** Returns a transport's own muxer, with a gate for each connection. */
export function withGate(factory: StreamMuxerFactory, clock: Clock): StreamMuxerFactory {
  return {
    protocol: factory.protocol,
    createStreamMuxer(connection) {
      const muxer = factory.createStreamMuxer(connection);
      gates.set(muxer.streams, new ForeignMuxerGate(muxer, connection, clock));
      return muxer;
    },
  };
}

/** Holds back each stream that the muxer announces, and announces it again once it has a protocol. */
class ForeignMuxerGate implements ProtocolGate {
  heardAt: number;
  readonly #muxer: StreamMuxer;
  readonly #connection: MessageStream;
  readonly #clock: Clock;
  readonly #policy = Promise.withResolvers<GatePolicy>();
  readonly #passed = new WeakSet<Stream>();
  #openings: Allowance | undefined;
  #strangerOpenings = 0;
  #waiting = 0;

  constructor(muxer: StreamMuxer, connection: MessageStream, clock: Clock) {
    this.#muxer = muxer;
    this.#connection = connection;
    this.#clock = clock;
    this.heardAt = clock.now();
    muxer.addEventListener('stream', (event) => {
      const stream = event.detail;
      if (this.#passed.has(stream)) return;
      event.stopImmediatePropagation();
      this.#enter(stream).catch((error: unknown) => {
        (error instanceof MuxerViolation ? this.#connection : stream).abort(asError(error));
      });
    });
  }

  open(policy: GatePolicy): void {
    this.#policy.resolve(policy);
  }

  admit(openings: Allowance): void {
    this.#openings = openings;
  }

  watch(stream: Stream): void {
    stream.addEventListener('message', () => {
      this.heardAt = this.#clock.now();
    });
  }

  async #enter(stream: Stream): Promise<void> {
    if (this.#waiting >= maxWaiting) throw new Error('Too many streams are waiting for their protocol.');
    this.#waiting += 1;
    const late = this.#clock.after(waitingMs, () => stream.abort(new Error('No protocol was named in time.')));
    try {
      const policy = await this.#policy.promise;
      await policy.decision();
      if (this.#openings === undefined && ++this.#strangerOpenings > maxStrangerOpenings) {
        throw new MuxerViolation('too many streams before it was let in');
      }
      if (this.#openings?.allows() === false) throw new Error('Streams are opened too fast.');
      // Some muxers name the protocol as they open a stream. The middleware checks those (connections.ts).
      if (stream.protocol === '') await negotiate(stream, policy);
    } finally {
      this.#waiting -= 1;
      late.cancel();
    }
    this.#passed.add(stream);
    this.#muxer.safeDispatchEvent('stream', { detail: stream });
  }
}

/** Sets the stream's protocol. Rejects if the stream ends first, or the opener is not honest. */
function negotiate(stream: Stream, policy: GatePolicy): Promise<void> {
  const choice = new ProtocolChoice();
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const onEnd = (): void => reject(new Error('The stream ended before it had a protocol.'));
  const onMessage = ({ data }: StreamMessageEvent): void => {
    try {
      const heard = choice.receive(data.subarray(), policy.protocols());
      if (heard === undefined) throw new MuxerViolation('no protocol asked for');
      stream.send(heard.answer);
      if (heard.protocol === undefined) return;
      stream.protocol = heard.protocol;
      stream.removeEventListener('message', onMessage);
      stream.unshift(heard.rest);
      resolve();
    } catch (error) {
      reject(error); // Thrown from a listener, it would crash the process.
    }
  };
  stream.addEventListener('message', onMessage);
  stream.addEventListener('end', onEnd);
  if (stream.readableEnded) onEnd();
  return promise;
}
