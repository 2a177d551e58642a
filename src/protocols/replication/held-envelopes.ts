/**
 * A bounded buffer of broadcast envelopes that arrived before their predecessor. The oldest is evicted first.
 * Gossip reorders only by milliseconds, so the predecessor is usually in flight, and buffering saves a second fetch.
 */
import { LRUCache } from 'lru-cache';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';

export class HeldEnvelopes {
  readonly #held = new LRUCache<string, Uint8Array>({
    // An estimate: enough for a reordered burst of a few hundred small envelopes.
    max: 256,
    maxSize: 1_048_576,
    sizeCalculation: (bytes) => bytes.length,
  });

  get count(): number {
    return this.#held.size;
  }

  hold(author: NodeId, store: StoreName, epoch: number, seq: number, bytes: Uint8Array): void {
    // A copy, since it may be a view into a larger buffer.
    this.#held.set(nameOf(author, store, epoch, seq), new Uint8Array(bytes));
  }

  /** Removes and returns the envelope at that position, if it is held. */
  take(author: NodeId, store: StoreName, epoch: number, seq: number): Uint8Array | undefined {
    if (this.#held.size === 0) return undefined;
    const name = nameOf(author, store, epoch, seq);
    const bytes = this.#held.get(name);
    this.#held.delete(name);
    return bytes;
  }
}

function nameOf(author: NodeId, store: StoreName, epoch: number, seq: number): string {
  return `${author}/${store}/${epoch}/${seq}`;
}
