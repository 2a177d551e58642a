/**
 * Decides when to disconnect a neighbour that forwards invalid messages.
 *
 * Intuition: a leaky bucket per neighbour. Each rejected message adds one, and the bucket drains over time. A neighbour
 * is banned when its bucket overflows. An honest neighbour never fills it, because it validates before forwarding.
 * A single rejection after an upgrade or a race is tolerated. Gossipsub has its own score, which ignores such a peer
 * but keeps the connection. This one closes the connection.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Allowances } from './allowance.ts';

/**
 * The rejections tolerated within about `drainMs`.
 * An estimate: far more than honest races cause, but a flood reaches it in milliseconds.
 */
export const rejectionsTolerated = 20;
/** A neighbour's tolerance is fully restored after this long without rejections. An estimate. */
const drainMs = 60_000;
/** How long a neighbour that exceeds its tolerance is banned. An estimate. */
export const misbehaviourBanMs = 60_000;

export class Reputation {
  readonly #tolerance: Allowances;

  constructor(clock: Clock) {
    this.#tolerance = new Allowances(clock, (1_000 * rejectionsTolerated) / drainMs, rejectionsTolerated);
  }

  /** Counts one rejected message. Returns true if the neighbour should be banned now. */
  rejected(peer: NodeId): boolean {
    if (this.#tolerance.of(peer).allows()) return false;
    this.#tolerance.forget(peer);
    return true;
  }
}

/** Beyond this many the oldest ban ends early. */
const maxBans = 10_000;

/** The banned peers, and when each ban expires. */
export class Bans {
  readonly #clock: Clock;
  readonly #until = new Map<NodeId, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Bans the peer for `forMs`. An existing ban is never shortened. */
  add(peer: NodeId, forMs: number): void {
    const until = this.#clock.now() + forMs;
    keepNewest(this.#until, peer, Math.max(until, this.#until.get(peer) ?? until), maxBans);
  }

  has(peer: NodeId): boolean {
    const until = this.#until.get(peer);
    if (until === undefined) return false;
    if (this.#clock.now() < until) return true;
    this.#until.delete(peer);
    return false;
  }
}
