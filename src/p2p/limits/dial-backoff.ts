/**
 * Limits dials that reach no peer, per target host and per peer that announced the address.
 *
 * Intuition. Announced addresses are unverified. A malicious member could announce an unrelated host under ever new
 * identities and ports, and all other nodes would dial it. So a host where no peer was ever found gets a few dials,
 * followed by exponential backoff. A host where peers were found is dialled at a steady rate, because they may return
 * at any moment. Each peer on that host has its own rate limit, so a peer that announces closed ports cannot block
 * dials to its neighbours.
 *
 * Invariant. A dial counts from its start, so dials in flight are bounded too.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Allowance, Allowances } from './allowance.ts';

/** Dials before backoff starts, on a host where no peer was found. A peer has up to 16 addresses and may start late. */
const freeDials = 32;
const firstBackoffMs = 1_000;
const maxBackoffMs = 3_600_000;
/** The rate and burst of failed dials for one peer, on a host where peers were found. */
const dialsPerSecond = 5;
const dialBurst = 100;
/** The limit for a whole host equals that of this many peers. It is needed because identities are free to create. */
const peersPerHost = 5;
/** The most hosts to track. The least recently dialled host is evicted first. */
const maxHosts = 4_096;

interface Host {
  failures: number;
  retryAt: number;
  /** Set once a peer has been found on this host. */
  known: Allowance | undefined;
}

export class DialBackoff {
  readonly #clock: Clock;
  readonly #hosts = new Map<string, Host>();
  /** Keyed by host and peer, for hosts where a peer was found. */
  readonly #peers: Allowances<string>;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#peers = new Allowances(clock, dialsPerSecond, dialBurst);
  }

  /** Returns whether `peer` may be dialled at `host` now. If so, the dial counts as failed until `onReached` is called. */
  begin(host: string, peer: NodeId | undefined): boolean {
    const there = this.#hostOf(host);
    if (there.known !== undefined) return this.#peers.of(`${host} ${peer}`).allows() && there.known.allows();
    const now = this.#clock.now();
    if (now < there.retryAt) return false;
    there.failures += 1;
    const backoffMs = backoffDelay(there.failures - freeDials, firstBackoffMs, maxBackoffMs);
    if (there.failures >= freeDials) there.retryAt = now + backoffMs;
    return true;
  }

  /** Records that the peer was found at `host`. Either side may have dialled. */
  onReached(host: string, peer: NodeId | undefined): void {
    const there = this.#hostOf(host);
    there.known ??= new Allowance(this.#clock, peersPerHost * dialsPerSecond, peersPerHost * dialBurst);
    there.known.giveBack(1);
    this.#peers.of(`${host} ${peer}`).giveBack(1);
  }

  #hostOf(host: string): Host {
    const there = this.#hosts.get(host) ?? { failures: 0, retryAt: 0, known: undefined };
    keepNewest(this.#hosts, host, there, maxHosts);
    return there;
  }
}
