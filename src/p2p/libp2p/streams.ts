/** A node's channels: which protocols it accepts, from which peers, and how many channels at a time. */

import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { addCount } from '../../base/collections/maps.ts';
import { asError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { type Channel, type ChannelLimits, defaultMaxFrameBytes } from '../network.ts';
import { unreachable, unsupported } from '../network-errors.ts';
import { type ChannelHooks, Libp2pChannel } from './channel.ts';
import { isUnsupported } from './protocol-choice.ts';
import type { PeerSession } from './session.ts';
import type { Sessions } from './sessions.ts';

export interface StreamsPort {
  readonly clock: Clock;
  reportError(error: unknown, where: string): void;
  refused(peer: NodeId, reason: string): void;
  readonly sessions: Sessions;
}

interface Handler {
  readonly limits: ChannelLimits;
  readonly onChannel: (channel: Channel) => void;
  /** Open inbound channels by peer. */
  readonly open: Map<NodeId, number>;
}

const ending = (): Error => new Error('The connection is ending.');

export class Streams {
  readonly #port: StreamsPort;
  readonly #handlers = new Map<string, Handler>();
  /** The streams that have become channels. */
  readonly #taken = new WeakSet<Stream>();

  constructor(port: StreamsPort) {
    this.#port = port;
  }

  handle(protocol: string, limits: ChannelLimits, onChannel: (channel: Channel) => void): void {
    this.#handlers.set(protocol, { limits, onChannel, open: new Map() });
  }

  handles(protocol: string): boolean {
    return this.#handlers.has(protocol);
  }

  async start(libp2p: Libp2p): Promise<void> {
    for (const [protocol, handler] of this.#handlers) {
      await libp2p.handle(protocol, (stream, connection) => this.#onStream(protocol, handler, stream, connection), {
        // `#accept` enforces the limit per peer. This looser limit per connection is only a backstop.
        maxInboundStreams: handler.limits.maxInboundPerPeer * 2 + 8,
        maxOutboundStreams: 1_024,
      });
    }
  }

  async open(session: PeerSession, protocol: string, signal: AbortSignal | undefined): Promise<Channel> {
    const { peer } = session;
    const maxFrameBytes = this.#limitsOf(protocol)?.maxFrameBytes ?? defaultMaxFrameBytes;
    try {
      const stream = await session.connection.newStream(protocol, signal === undefined ? {} : { signal });
      if (session.isUsable) return this.#newChannel(stream, session, maxFrameBytes, () => undefined);
      // The connection began to close meanwhile. A frame sent now would be lost, with an unknown outcome.
      stream.abort(ending());
      throw ending();
    } catch (cause) {
      if (signal?.aborted === true) throw signal.reason;
      const why = isUnsupported(cause) ? unsupported(protocol) : `no stream for ${protocol} could be opened`;
      throw unreachable(peer, why, cause, { peer, protocol });
    }
  }

  /**
   * Reports whether a connection has channels. This includes streams that libp2p has accepted but not yet passed on,
   * because the peer may already be sending on them.
   */
  isUsed({ channels, connection }: PeerSession): boolean {
    const isComing = (stream: Stream): boolean => this.#handlers.has(stream.protocol) && !this.#taken.has(stream);
    return channels.size > 0 || connection.streams.some(isComing);
  }

  /** A protocol without a handler here has the limits of the one whose name it extends, such as that of the root group. */
  #limitsOf(protocol: string): ChannelLimits | undefined {
    const end = protocol.lastIndexOf('/');
    return this.#handlers.get(protocol)?.limits ?? (end > 0 ? this.#limitsOf(protocol.slice(0, end)) : undefined);
  }

  #onStream(protocol: string, handler: Handler, stream: Stream, connection: Connection): void {
    const session = this.#port.sessions.of(connection);
    // Only an admitted peer can open a stream, but its connection may have started closing since.
    if (session?.admitted === true) this.#accept(protocol, handler, stream, session);
    else stream.abort(ending());
  }

  #accept(protocol: string, handler: Handler, stream: Stream, session: PeerSession): void {
    const { peer } = session;
    const open = handler.open.get(peer) ?? 0;
    if (open >= handler.limits.maxInboundPerPeer) {
      stream.abort(new Error('Too many channels of this protocol.'));
      this.#port.refused(peer, `more than ${open} channels of ${protocol}`);
      return;
    }
    addCount(handler.open, peer, 1);
    const channel = this.#newChannel(stream, session, handler.limits.maxFrameBytes, () => {
      addCount(handler.open, peer, -1);
    });
    try {
      handler.onChannel(channel);
    } catch (error) {
      this.#port.reportError(error, `handler of ${protocol}`);
      channel.abort(asError(error));
    }
  }

  #newChannel(stream: Stream, session: PeerSession, maxFrameBytes: number, onEnd: () => void): Libp2pChannel {
    const limits = this.#limitsOf(stream.protocol);
    const hooks: ChannelHooks = {
      clock: this.#port.clock,
      memory: session.frameMemory,
      earlyFrames: limits?.earlyFrames,
      isUrgent: limits?.isUrgent,
      isSuperseded: () => session.isRelayed && this.#port.sessions.live(session.peer)?.isRelayed === false,
      reportError: (error, where) => this.#port.reportError(error, where),
      onEnd: (ended) => {
        session.channels.delete(ended);
        if (session.channels.size === 0) this.#port.sessions.closeSpare(session.peer);
        onEnd();
      },
      onViolation: (reason) => this.#port.refused(session.peer, reason),
    };
    const channel = new Libp2pChannel(stream, session.peer, maxFrameBytes, hooks);
    this.#taken.add(stream);
    session.watch(stream);
    if (!channel.closed) session.channels.add(channel);
    return channel;
  }
}
