/**
 * Inbound connections that are not admitted yet. The number of slots is limited, and idle connections must not block
 * new ones.
 *
 * Intuition. When all slots are taken, the network address with the most slots loses its oldest connection. So a
 * flood from one address only evicts its own connections. If no address has more than its share, the oldest
 * connection overall is evicted, provided that it has waited longer than an honest peer would.
 *
 * Invariant. At most `maxSlots` connections wait. An evicted connection is notified once.
 */
import { SetMap } from '../../base/collections/maps.ts';
import type { Clock } from '../../base/runtime/clock.ts';

/** Enough for a mesh whose nodes all start at once. */
const maxSlots = 512;
/** An honest peer sends its hello within milliseconds, but a busy machine may take longer. */
const evictableAfterMs = 2_000;

interface Slot {
  readonly address: string;
  readonly since: number;
  /** Called when the connection is evicted. */
  readonly lose: () => void;
}

export class PendingConnections {
  readonly #clock: Clock;
  /** Each set is in order of arrival. */
  readonly #byAddress = new SetMap<string, Slot>();
  #taken = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Takes a slot and returns a function that frees it. Returns undefined if no slot is available. */
  enter(address: string, lose: () => void): (() => void) | undefined {
    if (this.#taken >= maxSlots && !this.#evictFor(address)) return undefined;
    const slot = { address, since: this.#clock.now(), lose };
    this.#byAddress.add(address, slot);
    this.#taken += 1;
    return () => this.#leave(slot);
  }

  #evictFor(newcomer: string): boolean {
    const victim = this.#ofBusiestAddress(newcomer) ?? this.#longestWaiting();
    if (victim === undefined) return false;
    this.#leave(victim);
    victim.lose();
    return true;
  }

  /** Returns the oldest slot of the busiest address, unless eviction would leave it with fewer than `newcomer`. */
  #ofBusiestAddress(newcomer: string): Slot | undefined {
    let most = (this.#byAddress.get(newcomer)?.size ?? 0) + 1;
    let found: Slot | undefined;
    for (const there of this.#byAddress.values()) {
      if (there.size <= most) continue;
      most = there.size;
      [found] = there;
    }
    return found;
  }

  #longestWaiting(): Slot | undefined {
    let found: Slot | undefined;
    for (const [first] of this.#byAddress.values()) {
      if (first !== undefined && (found === undefined || first.since < found.since)) found = first;
    }
    return found !== undefined && this.#clock.now() - found.since >= evictableAfterMs ? found : undefined;
  }

  #leave(slot: Slot): void {
    if (this.#byAddress.remove(slot.address, slot)) this.#taken -= 1;
  }
}
