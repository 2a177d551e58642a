/**
 * Takes each connection of libp2p through the hello, and decides which protocols its peer may use.
 *
 * - A stranger may use the hello.
 * - A trusted peer passes `allow`, is not banned, and has proved the network key if there is one. It may also use
 *   identify, ping and the application's protocols. Without a hello, it is a plain peer (plain-peers.ts).
 * - A member has completed the hello. It may also use Quorate's protocols and gossip.
 *
 * The connection's gate offers nothing else (protocol-gate.ts). A middleware checks every stream again, in both directions.
 */
import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { helloProtocol, refusalError } from '../handshake/hello.ts';
import { notQuorate, stopped, unreachable } from '../network-errors.ts';
import type { InboundGate } from './inbound-gate.ts';
import { PlainPeers } from './plain-peers.ts';
import { isProbe, Probes } from './probes.ts';
import { isUnsupported } from './protocol-choice.ts';
import type { PeerSession } from './session.ts';
import type { Sessions } from './sessions.ts';
import type { Streams } from './streams.ts';

const membersOnly = /^\/(quorate|meshsub|floodsub)\//;

export interface ConnectionsPort {
  readonly clock: Clock;
  readonly sessions: Sessions;
  readonly streams: Streams;
  readonly gate: InboundGate;
  isRunning(): boolean;
  /** Returns why a peer may not be connected; undefined when it may. */
  denial(peer: NodeId): string | undefined;
  reportError(error: unknown, where: string): void;
}

export class Connections {
  readonly probes: Probes;
  readonly #port: ConnectionsPort;
  readonly #plainPeers: PlainPeers;

  constructor(port: ConnectionsPort) {
    this.#port = port;
    this.#plainPeers = new PlainPeers(port.clock);
    this.probes = new Probes({
      isForMembers: (protocol) => this.#isForMembers(protocol),
      connections: () =>
        port.sessions.all.filter((one) => one.admitted || one.isPlain).map(({ connection }) => connection),
    });
  }

  /** Call it before libp2p starts. */
  async attach(libp2p: Libp2p): Promise<void> {
    this.probes.attach(libp2p);
    libp2p.addEventListener('connection:open', ({ detail }) =>
      this.#guard('connection:open', () => this.#onOpen(libp2p, detail)),
    );
    libp2p.addEventListener('connection:close', ({ detail }) =>
      this.#guard('connection:close', () => this.#onClose(libp2p, detail)),
    );
    libp2p.use((stream, connection, next) => {
      this.#check(stream, connection);
      next(stream, connection);
    });
    await libp2p.handle(
      helloProtocol,
      (stream, connection) => this.#guard('hello', () => this.#port.sessions.of(connection)?.startHello(stream)),
      { maxInboundStreams: 2, maxOutboundStreams: 2 },
    );
  }

  onAdmitted(session: PeerSession): void {
    if (!this.#plainPeers.leave(session)) this.probes.onPeer(session.connection);
  }

  /** Reports whether the application has streams of its own on the connection. */
  isUsed({ connection }: PeerSession): boolean {
    return connection.streams.some(
      ({ protocol }) => protocol !== '' && !this.#isForMembers(protocol) && !isProbe(protocol),
    );
  }

  /**
   * Completes a dial of the application. Resolves when its protocols can be used: with this connection, or with the
   * one that a member already has. Rejects like `Network.connect`.
   */
  async usable(connection: Connection, signal: AbortSignal): Promise<Connection> {
    const { sessions } = this.#port;
    const address = connection.remoteAddr.toString();
    const session = sessions.of(connection);
    if (session === undefined) throw unreachable(address, 'the connection closed at once');
    await untilAborted(session.waited, signal);
    if (session.isUsable || session.isPlain) return connection;
    const outcome = await untilAborted(session.outcome, signal);
    const kept = sessions.ofPeer(session.peer).filter((other) => other !== session && other.hasPeerHello);
    await untilAborted(Promise.all(kept.map((other) => other.outcome)), signal);
    const live = sessions.live(session.peer);
    if (live !== undefined) return live.connection;
    if (outcome.type === 'refused') throw refusalError(outcome.code, outcome.detail, outcome.by, address);
    if (outcome.type === 'admitted') throw unreachable(address, 'the connection closed at once');
    throw outcome.why === notQuorate ? this.#plainRefusal(session, address) : unreachable(address, outcome.why);
  }

  /** Returns why a libp2p peer that is not a Quorate node could not stay as a plain peer. */
  #plainRefusal({ peer, handshake }: PeerSession, address: string): QuorateError {
    const denial = this.#port.denial(peer);
    if (denial !== undefined) return refusalError('NOT_ALLOWED', denial, 'us', address);
    if (handshake.trusted)
      return new QuorateError(
        'LIMIT_EXCEEDED',
        `${address} was disconnected: this node has too many peers without a hello. Close some of their streams.`,
        { address },
      );
    const text = `The libp2p peer at ${address} has not proved the network key. Give it the key as its preSharedKey, and dial it over TCP.`;
    return new QuorateError('WRONG_NETWORK_KEY', text, { address });
  }

  #isForMembers(protocol: string): boolean {
    return membersOnly.test(protocol) || this.#port.streams.handles(protocol);
  }

  #mayUse(session: PeerSession, protocol: string): boolean {
    if (protocol === helloProtocol || session.handshake.admitted) return true;
    return session.trusted && !this.#isForMembers(protocol);
  }

  /** Throws for a stream that its peer may not have. A peer's first stream without a hello makes it a plain peer. */
  #check(stream: Stream, connection: Connection): void {
    const { protocol } = stream;
    const session = this.#port.sessions.of(connection);
    if (session === undefined) throw new Error('The connection is over.');
    if (!this.#mayUse(session, protocol)) {
      throw new QuorateError('NOT_ALLOWED', `${session.peer} may not use ${protocol}: it is not admitted.`, {
        protocol,
      });
    }
    if (protocol === helloProtocol || session.hasHello) return;
    // On a connection that this node dialled, the answer to its hello decides.
    if (!session.outbound && !this.#acceptPlain(session)) session.abort('there are too many peers without a hello');
    // Probes do not count as use, because a stock node pings each of its connections for ever.
    if (isProbe(protocol)) return;
    this.#plainPeers.used(session);
    stream.addEventListener('close', () => this.#plainPeers.used(session), { once: true });
  }

  #acceptPlain(session: PeerSession): boolean {
    if (session.isPlain) return true;
    if (!this.#plainPeers.enter(session)) return false;
    this.probes.onPeer(session.connection);
    return true;
  }

  #onOpen(libp2p: Libp2p, connection: Connection): void {
    if (!this.#port.isRunning()) {
      connection.abort(stopped());
      return;
    }
    const session = this.#port.sessions.add(connection);
    session.open(() => libp2p.getProtocols().filter((protocol) => this.#mayUse(session, protocol)));
    if (session.outbound) void this.#openHello(session);
    else this.#port.gate.awaitHello(session);
  }

  async #openHello(session: PeerSession): Promise<void> {
    try {
      session.startHello(await session.connection.newStream(helloProtocol));
    } catch (error) {
      if (!isUnsupported(error)) session.abort(`no hello was possible (${messageOf(error)})`);
      else if (session.isForMesh || !session.trusted || !this.#acceptPlain(session)) session.abort(notQuorate);
    }
  }

  #onClose(libp2p: Libp2p, connection: Connection): void {
    const { sessions, reportError } = this.#port;
    const session = sessions.of(connection);
    if (session !== undefined) this.#plainPeers.leave(session);
    sessions.remove(connection);
    const { remotePeer } = connection;
    if (sessions.ofPeer(remotePeer.toString() as NodeId).length > 0) return;
    // The application may dial the peer again by its id alone.
    if (session?.outbound === true && !session.isForMesh) return;
    // Libp2p stores each peer's protocols, and new identities would exhaust memory.
    libp2p.peerStore.delete(remotePeer).catch((error: unknown) => reportError(error, 'forgetting a peer'));
  }

  #guard(where: string, act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#port.reportError(error, where);
    }
  }
}
