/**
 * All connections of a node, by peer: which are admitted, which of two is kept, and which peers are connected.
 *
 * Two nodes that dial each other at once get two connections. Both ends keep the one that the node with the lower id
 * dialled, so they never drop different ones. If both are already admitted, the node with the lower id closes the
 * other as soon as it has no channels. A direct connection is always preferred to a relayed one.
 */
import type { Connection } from '@libp2p/interface';
import { SetMap } from '../../base/collections/maps.ts';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duplicate, type Sibling } from '../handshake/hello.ts';
import { Allowances } from '../limits/allowance.ts';
import { PeerSession, type PeerSessionPort } from './session.ts';

/** The rate and burst of streams that one peer may open. Each costs about as much as ten small calls. */
const streamsPerSecond = 500;
const streamBurst = 1_000;
/**
 * When there are too many peers, one that has been silent for this many milliseconds is evicted for a new one.
 * A watched peer is probed every two seconds.
 */
const silentMs = 30_000;

export interface SessionsPort extends Omit<PeerSessionPort, 'sibling' | 'openings' | 'onAdmitted'> {
  /** The most peers connected at a time. */
  readonly maxPeers: number;
  /** Reports whether a connection has channels. */
  isUsed(session: PeerSession): boolean;
  /** `first` when the peer was not connected before. */
  onAdmitted(session: PeerSession, first: boolean): void;
  /** An admitted connection is gone; `last` when no other with the peer is left. */
  onGone(session: PeerSession, last: boolean): void;
}

export class Sessions {
  readonly #port: SessionsPort;
  readonly #byConnection = new Map<Connection, PeerSession>();
  readonly #byPeer = new SetMap<NodeId, PeerSession>();
  /** Peers that `onAdmitted` announced and `onGone` has not. */
  readonly #connected = new Set<NodeId>();
  readonly #openings: Allowances;

  constructor(port: SessionsPort) {
    this.#port = port;
    this.#openings = new Allowances(port.clock, streamsPerSecond, streamBurst);
  }

  get all(): readonly PeerSession[] {
    return [...this.#byConnection.values()];
  }

  get connected(): readonly NodeId[] {
    return [...this.#connected];
  }

  isConnected(peer: NodeId): boolean {
    return this.#connected.has(peer);
  }

  /** Returns whether the best connection to a peer has a relay. */
  isRelayed(peer: NodeId): boolean {
    return this.live(peer)?.isRelayed === true;
  }

  of(connection: Connection): PeerSession | undefined {
    return this.#byConnection.get(connection);
  }

  ofPeer(peer: NodeId): readonly PeerSession[] {
    return [...(this.#byPeer.get(peer) ?? [])];
  }

  /** Returns the best usable connection to a peer. */
  live(peer: NodeId): PeerSession | undefined {
    let found: PeerSession | undefined;
    for (const session of this.#byPeer.get(peer) ?? []) {
      if (session.isUsable && (found === undefined || this.#rank(session) >= this.#rank(found))) found = session;
    }
    return found;
  }

  add(connection: Connection): PeerSession {
    const peer = connection.remotePeer.toString() as NodeId;
    const session = new PeerSession(connection, peer, {
      ...this.#port,
      sibling: (asking) => this.#siblingOf(asking),
      openings: (admitted) => this.#openings.of(admitted),
      onAdmitted: (admitted) => this.#onAdmitted(admitted),
    });
    this.#byConnection.set(connection, session);
    this.#byPeer.add(peer, session);
    return session;
  }

  remove(connection: Connection): void {
    const session = this.#byConnection.get(connection);
    if (session === undefined) return;
    const { peer } = session;
    const wasAdmitted = session.handshake.admitted;
    this.#byConnection.delete(connection);
    const others = this.#byPeer.get(peer);
    this.#byPeer.remove(peer, session);
    session.onClosed();
    if (!wasAdmitted) return;
    const last = this.#connected.has(peer) && ![...(others ?? [])].some((other) => other.handshake.admitted);
    if (last) this.#connected.delete(peer);
    this.#port.onGone(session, last);
  }

  #onAdmitted(session: PeerSession): void {
    const first = !this.#connected.has(session.peer);
    this.#connected.add(session.peer);
    this.#port.onAdmitted(session, first);
    if (this.#connected.size > this.#port.maxPeers) void this.#leastWanted(session).close();
    if (first) return;
    this.closeSpare(session.peer);
    for (const other of this.ofPeer(session.peer)) if (other !== session) void this.#dropSilent(other);
  }

  /** Aborts an older connection if it is dead. A peer that reconnects may have lost it without this side noticing. */
  async #dropSilent(session: PeerSession): Promise<void> {
    // Ping three times, because either side may be busy for a moment.
    for (let pings = 0; pings < 3; pings++) if (!session.admitted || (await session.ping())) return;
    session.abort('it does not answer, and its peer connected anew');
  }

  /** Returns the session to evict: the one that has been silent for longest, or `newcomer` if none is silent. */
  #leastWanted(newcomer: PeerSession): PeerSession {
    let found = newcomer;
    for (const session of this.#byConnection.values()) {
      if (session.admitted && session.heardAt < found.heardAt) found = session;
    }
    return this.#port.clock.now() - found.heardAt >= silentMs ? found : newcomer;
  }

  /** Closes unused connections to a peer if there is a better one. Only the node with the lower id does this. */
  closeSpare(peer: NodeId): void {
    const best = this.live(peer);
    if (best === undefined || this.#port.self > peer) return;
    for (const other of this.ofPeer(peer)) {
      if (other.admitted && this.#rank(other) < this.#rank(best) && !this.#port.isUsed(other)) void other.close();
    }
  }

  #siblingOf(session: PeerSession): { readonly sibling: Sibling; readonly session: PeerSession } | undefined {
    for (const other of this.ofPeer(session.peer)) {
      const theirs = other.handshake.theirs;
      const mine = session.handshake.theirs;
      if (other === session || !other.hasPeerHello || theirs === undefined || mine === undefined) continue;
      const difference = this.#rank(session) - this.#rank(other);
      const preferred = difference === 0 ? 'neither' : difference > 0 ? 'this' : 'sibling';
      // The other end makes the same decision, because it sees the same two connections.
      const twin = sameBytes(theirs.instance, mine.instance);
      if (twin && preferred === 'this' && !other.handshake.settled) other.handshake.refuse(duplicate);
      return { session: other, sibling: { instance: theirs.instance, admitted: other.admitted, preferred } };
    }
    return undefined;
  }

  /** Ranks a connection, identically at both ends: direct before relayed, then dialled by the lower id first. */
  #rank(session: PeerSession): number {
    return (session.isRelayed ? 0 : 2) + (session.outbound === this.#port.self < session.peer ? 1 : 0);
  }
}
