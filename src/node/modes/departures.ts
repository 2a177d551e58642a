/**
 * Frees the memory of departed members' feeds. A departed member is hidden at once, but its feeds are kept for a while,
 * because many return after a restart or a partition. They are dropped early if a new member needs the room.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import { isGone, type MemberState, type Membership } from '../../protocols/membership/membership.ts';

/**
 * How long feeds are kept, in milliseconds. A member that left returns with a new epoch, so it can be forgotten soon.
 * A removed member may be only partitioned, and then forgets this node too. The entries that `refresh` publishes let
 * both sides accept each other again when they reconnect.
 */
const keepMs: Partial<Record<MemberState, number>> = { left: 10 * 60_000, removed: 60 * 60_000 };

interface Departure {
  readonly state: MemberState;
  /** The time of departure on the monotonic clock. */
  readonly at: number;
  readonly timer: Timer;
}

export class Departures {
  readonly #membership: Membership;
  readonly #clock: Clock;
  readonly #store: Pick<FeedStore, 'forget' | 'drop' | 'known' | 'refresh'>;
  /** In order of departure. */
  readonly #departed = new Map<NodeId, Departure>();
  readonly #unsubscribe: () => void;
  #refreshedAt = Number.NEGATIVE_INFINITY;

  constructor(membership: Membership, clock: Clock, store: Pick<FeedStore, 'forget' | 'drop' | 'known' | 'refresh'>) {
    this.#membership = membership;
    this.#clock = clock;
    this.#store = store;
    this.#unsubscribe = membership.on('change', ({ member: { id, state } }) => {
      this.#departed.get(id)?.timer.cancel();
      this.#departed.delete(id);
      const ms = keepMs[state];
      // Forgetting a member also emits `removed`, which must not start another timer.
      if (ms === undefined || membership.get(id) === undefined) return;
      this.#departed.set(id, { state, at: clock.now(), timer: clock.after(ms, () => this.#forget(id)) });
    });
  }

  /**
   * Drops one author to make room for a new one. It prefers a member that left, then one that was removed or has
   * exited, then an author that was never a member. Returns false if there is none.
   */
  makeRoom(): boolean {
    const gone = this.#longestGone();
    if (gone !== undefined) {
      this.#forget(gone);
      return true;
    }
    for (const author of this.#store.known()) {
      if (this.#membership.get(author) !== undefined) continue;
      this.#store.drop(author);
      return true;
    }
    return false;
  }

  #longestGone(): NodeId | undefined {
    let removed: NodeId | undefined;
    for (const [id, { state }] of this.#departed) {
      if (state === 'left') return id;
      removed ??= id;
    }
    return removed ?? this.#membership.members().find(({ id }) => isGone(this.#membership, id))?.id;
  }

  #forget(id: NodeId): void {
    const departure = this.#departed.get(id);
    departure?.timer.cancel();
    this.#departed.delete(id);
    this.#store.forget(id);
    // One `refresh` covers all nodes removed before it, because none of them has received it.
    if (departure?.state !== 'removed' || departure.at < this.#refreshedAt) return;
    this.#refreshedAt = this.#clock.now();
    this.#store.refresh();
  }

  stop(): void {
    this.#unsubscribe();
    for (const { timer } of this.#departed.values()) timer.cancel();
  }
}
