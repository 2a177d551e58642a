/**
 * Decides whether a peer's differing digest means that data is missing, or only that messages are in flight.
 *
 * Intuition: while feeds change, two healthy nodes rarely have the same digest at the same moment. But each passes
 * through the other's digests a little earlier or later. So a peer is in sync if its digest matches this node's current
 * digest or a recent one. A difference counts only if it outlasts a grace period.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';

/** How long a difference must last. Several times the 50 ms in which gossip reaches the slowest of 100 nodes. */
const graceMs = 300;
/** How long a replaced digest still matches. An ack is half a round trip old, or more on a busy event loop. */
const recentMs = 500;
/** The most recent digests to remember. More changes within `recentMs` only make a needless exchange more likely. */
const maxRecent = 512;

export class PeerDigests {
  readonly #clock: Clock;
  readonly #rng: Rng;
  readonly #onDiffers: (peer: NodeId) => void;
  /** This node's earlier digests → when each was replaced, oldest first. */
  readonly #own = new Map<string, number>();
  readonly #peers = new Map<NodeId, { digest: string; wasOurs: boolean; timer: Timer | undefined }>();
  #present: string;

  constructor(clock: Clock, rng: Rng, present: Uint8Array, onDiffers: (peer: NodeId) => void) {
    this.#clock = clock;
    this.#rng = rng;
    this.#onDiffers = onDiffers;
    this.#present = textOf(present);
  }

  /** The number of peers whose last digest has not matched. A match stays valid until the peer's next digest. */
  get behind(): number {
    let count = 0;
    for (const { digest, wasOurs } of this.#peers.values()) if (!wasOurs && !this.#isOurs(digest)) count += 1;
    return count;
  }

  ownChanged(digest: Uint8Array): void {
    const next = textOf(digest);
    if (next === this.#present) return;
    keepNewest(this.#own, this.#present, this.#clock.now(), maxRecent);
    this.#present = next;
  }

  heard(peer: NodeId, digest: Uint8Array): void {
    const known = this.#peers.get(peer) ?? { digest: '', wasOurs: false, timer: undefined };
    this.#peers.set(peer, known);
    known.digest = textOf(digest);
    known.wasOurs = this.#isOurs(known.digest);
    if (known.wasOurs || known.timer !== undefined) return;
    known.timer = this.#clock.after(graceMs * (1 + 0.3 * this.#rng.float()), () => {
      known.timer = undefined;
      if (this.#isOurs(known.digest)) known.wasOurs = true;
      else this.#onDiffers(peer);
    });
  }

  drop(peer: NodeId): void {
    this.#peers.get(peer)?.timer?.cancel();
    this.#peers.delete(peer);
  }

  stop(): void {
    for (const peer of [...this.#peers.keys()]) this.drop(peer);
  }

  #isOurs(digest: string): boolean {
    if (digest === this.#present) return true;
    const replaced = this.#own.get(digest);
    return replaced !== undefined && this.#clock.now() - replaced <= recentMs;
  }
}

function textOf(digest: Uint8Array): string {
  // Spreading would go through an iterator.
  return Reflect.apply(String.fromCharCode, undefined, digest) as string;
}
