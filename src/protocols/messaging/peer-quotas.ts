/** Per-peer quotas on a resource that is held until the peer's messages have been processed. */
import type { NodeId } from '../../base/identity/node-id.ts';

/** The quota of one peer. */
export interface Quota {
  /** Takes `amount`, or returns false if that would exceed the quota. Always succeeds if the peer holds nothing. */
  take(amount: number): boolean;
  free(amount: number): void;
  readonly left: number;
}

export class PeerQuotas {
  readonly #most: number;
  readonly #held = new Map<NodeId, number>();

  constructor(most: number) {
    this.#most = most;
  }

  of(peer: NodeId): Quota {
    // Not in `free`: deleting and adding an entry for each call makes the map build its table anew.
    for (const [other, held] of this.#held) if (held === 0) this.#held.delete(other);
    const left = (): number => this.#most - (this.#held.get(peer) ?? 0);
    return {
      get left() {
        return left();
      },
      take: (amount) => {
        const held = this.#held.get(peer) ?? 0;
        if (held > 0 && held + amount > this.#most) return false;
        this.#held.set(peer, held + amount);
        return true;
      },
      free: (amount) => {
        this.#held.set(peer, Math.max(0, (this.#held.get(peer) ?? 0) - amount));
      },
    };
  }
}
