/**
 * Tracks the event-loop time that each peer's queries and commands cost, so that no peer takes more than a fair share.
 *
 * Intuition: all peers share one event loop. The time spent on each peer is measured, whatever the request, and decays
 * with a half-life of 250 ms. No request is refused while the total leaves enough time for the agreement protocol.
 * Otherwise, peers that have exceeded their share must wait, or make do with spare time (`deferred-requests.ts`).
 *
 * Agreement messages between validators are not counted, because the group needs all of them to make progress.
 */
import { LRUCache } from 'lru-cache';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';

const halfLifeMs = 250;
/** The fraction of event-loop time for all peers together. The rest is for validators' votes and local agents. */
const shareOfAll = 0.5;
/** The decayed total of a peer that keeps the event loop fully busy: the integral of the decay over time. */
const fullMs = halfLifeMs / Math.LN2;
/** A peer that has cost less than this is not counted when the budget is divided. */
const negligibleMs = 1;
const recountMs = 20;
/** Charges to one peer within this time decay together. A batch has hundreds of them. */
const grainMs = 1;

interface Account {
  spentMs: number;
  at: number;
}

export class InboundBudget {
  readonly #clock: Clock;
  readonly #peers = new LRUCache<NodeId, Account>({ max: 4_096 });
  readonly #all: Account = { spentMs: 0, at: 0 };
  #last: { readonly peer: NodeId; readonly account: Account } | undefined;
  /** Time charged by calls nested in the current `measure`. It is subtracted so that it is not charged twice. */
  #withinMs = 0;
  #sharing = 1;
  #countedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether the peer may make a request now. */
  allows(peer: NodeId): boolean {
    const now = this.#clock.now();
    const mostMs = shareOfAll * fullMs;
    if (spentBy(this.#all, now) < mostMs) return true;
    const account = this.#peers.get(peer);
    if (account === undefined) return true;
    return spentBy(account, now) < mostMs / this.#sharers(now);
  }

  /** Returns false if the peers together were charged more time than has passed. */
  hasSpareTime(): boolean {
    return spentBy(this.#all, this.#clock.now()) < fullMs;
  }

  /** Returns the number of active peers. It is cached, because a flood calls this thousands of times a second. */
  #sharers(now: number): number {
    if (now < this.#countedAt + recountMs) return this.#sharing;
    this.#countedAt = now;
    this.#sharing = 0;
    for (const account of this.#peers.values()) if (spentBy(account, now) > negligibleMs) this.#sharing += 1;
    this.#sharing = Math.max(1, this.#sharing);
    return this.#sharing;
  }

  /** Runs a peer's request, and charges the peer for the time it takes. */
  measure<T>(peer: NodeId, run: () => T): T {
    const outerMs = this.#withinMs;
    this.#withinMs = 0;
    const began = this.#clock.now();
    try {
      return run();
    } finally {
      const now = this.#clock.now();
      const tookMs = now - began;
      this.#charge(peer, tookMs - this.#withinMs, now);
      this.#withinMs = outerMs + tookMs;
    }
  }

  /** Charges the peer for work that its request causes elsewhere or later. */
  charge(peer: NodeId, ms: number): void {
    this.#charge(peer, ms, this.#clock.now());
  }

  #charge(peer: NodeId, ms: number, now: number): void {
    if (this.#last?.peer !== peer || now >= this.#last.account.at + grainMs) {
      const account = this.#peers.get(peer) ?? { spentMs: 0, at: now };
      this.#peers.set(peer, account);
      this.#last = { peer, account };
      for (const each of [account, this.#all]) {
        each.spentMs = spentBy(each, now);
        each.at = now;
      }
    }
    this.#last.account.spentMs += ms;
    this.#all.spentMs += ms;
  }
}

const spentBy = ({ spentMs, at }: Account, now: number): number => spentMs * 0.5 ** ((now - at) / halfLifeMs);
