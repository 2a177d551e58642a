/** Plain peers: trusted peers that use identify, ping or the application's protocols, and have not said hello. */
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { PeerSession } from './session.ts';

/**
 * Connected libp2p peers that are not members. A further one replaces an idle one, or is refused.
 * @limit Nodes
 */
const maxPlainPeers = 256;
/** A plain peer's connection is closed when it has not been used for this long. */
const idlePlainPeerMs = 60_000;
/** How soon a plain peer is checked again if it has a stream at that moment. */
const againMs = 1_000;

export class PlainPeers {
  readonly #clock: Clock;
  /** In order of their last use. */
  readonly #timers = new Map<PeerSession, Timer>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Gives the peer a slot, if necessary that of the plain peer that has been idle longest. False if all are busy. */
  enter(session: PeerSession): boolean {
    if (this.#timers.has(session)) return true;
    if (this.#timers.size >= maxPlainPeers) {
      const idle = [...this.#timers.keys()].find(({ connection }) => connection.streams.length === 0);
      if (idle === undefined) return false;
      this.#evict(idle);
    }
    session.acceptAsPlain();
    this.#arm(session, idlePlainPeerMs);
    return true;
  }

  /** Restarts a plain peer's idle time. Does nothing for other peers. */
  used(session: PeerSession): void {
    if (this.leave(session)) this.#arm(session, idlePlainPeerMs);
  }

  /** Frees the slot of a peer that has gone or become a member. Returns whether it had one. */
  leave(session: PeerSession): boolean {
    this.#timers.get(session)?.cancel();
    return this.#timers.delete(session);
  }

  #arm(session: PeerSession, delayMs: number): void {
    const check = (): void => {
      if (session.connection.streams.length > 0) this.#arm(session, againMs);
      else this.#evict(session);
    };
    this.#timers.set(session, this.#clock.after(delayMs, check));
  }

  #evict(session: PeerSession): void {
    this.leave(session);
    void session.close();
  }
}
