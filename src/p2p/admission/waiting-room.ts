/**
 * Inbound connections that are not admitted yet. The number of places is limited, and idle connections must not block
 * new ones.
 *
 * Intuition. When all places are taken, the network address with the most places loses its oldest connection. So a
 * flood from one address only evicts its own connections. If no address has more than its share, the oldest
 * connection overall is evicted, provided that it has waited longer than an honest peer would.
 *
 * Invariant. At most `places` connections wait. An evicted connection is notified once.
 */
import type { Clock } from '../../base/runtime/clock.ts';

/** Enough for a mesh whose nodes all start at once. */
const places = 512;
/** An honest peer sends its hello within milliseconds, but a busy machine may take longer. */
const evictableAfterMs = 2_000;

interface Place {
  readonly address: string;
  readonly since: number;
  /** Called when the connection is evicted. */
  readonly lose: () => void;
}

export class WaitingRoom {
  readonly #clock: Clock;
  /** Each set is in order of arrival. */
  readonly #byAddress = new Map<string, Set<Place>>();
  #taken = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Takes a place and returns a function that frees it. Returns undefined if no place is available. */
  enter(address: string, lose: () => void): (() => void) | undefined {
    if (this.#taken >= places && !this.#makeRoomFor(address)) return undefined;
    const place = { address, since: this.#clock.now(), lose };
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? new Set()).add(place));
    this.#taken += 1;
    return () => this.#leave(place);
  }

  #makeRoomFor(newcomer: string): boolean {
    const victim = this.#inLargestCrowd(newcomer) ?? this.#longestWaiting();
    if (victim === undefined) return false;
    this.#leave(victim);
    victim.lose();
    return true;
  }

  /** Returns the oldest place of the busiest address, unless eviction would leave it with fewer than `newcomer`. */
  #inLargestCrowd(newcomer: string): Place | undefined {
    let most = (this.#byAddress.get(newcomer)?.size ?? 0) + 1;
    let found: Place | undefined;
    for (const there of this.#byAddress.values()) {
      if (there.size <= most) continue;
      most = there.size;
      [found] = there;
    }
    return found;
  }

  #longestWaiting(): Place | undefined {
    let found: Place | undefined;
    for (const [first] of this.#byAddress.values()) {
      if (first !== undefined && (found === undefined || first.since < found.since)) found = first;
    }
    return found !== undefined && this.#clock.now() - found.since >= evictableAfterMs ? found : undefined;
  }

  #leave(place: Place): void {
    const { address } = place;
    const there = this.#byAddress.get(address);
    if (there?.delete(place) !== true) return;
    this.#taken -= 1;
    if (there.size === 0) this.#byAddress.delete(address);
  }
}
