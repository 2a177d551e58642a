/**
 * Which nodes watch each other: K hash rings over the members (Suresh et al., "Stable and Consistent Membership at
 * Scale with Rapid", USENIX ATC 2018, section 4.1).
 *
 * Intuition: each ring is another random order of the members. A node is observed by its predecessor on
 * every ring and observes its successors. The union of K random rings is an expander: any small set of
 * nodes has many watchers outside of it, whatever the failure, while each node watches about K others.
 *
 * Invariants, for n members besides the node asked about:
 * - `observersOf(x)` names exactly min(K, n) distinct nodes, never `x`. Where the predecessor on a ring is
 *   already an observer, the next one is used. Otherwise a node in a small mesh could have a single observer,
 *   whose accusation alone would count.
 * - The result depends only on the set of members, not on the order in which they joined or left.
 * - `subjectsOf` is its exact inverse over the members.
 */
import { createHash } from 'node:crypto';
import { memoized } from '../../base/collections/maps.ts';
import { partitionPoint } from '../../base/collections/sorted.ts';
import type { NodeId } from '../../base/identity/node-id.ts';

/**
 * The number of rings, and so of observers per node. Rapid uses 10.
 * With 5, a node has about 10 links, and still has two honest observers with high probability.
 */
export const ringCount = 5;

interface RingPosition {
  readonly id: NodeId;
  /** Position on each ring: the first 64 bits of SHA-256(ring, id). */
  readonly at: readonly bigint[];
}

export class Rings {
  readonly #positions = new Map<NodeId, RingPosition>();
  #version = 0;
  readonly #rings: readonly RingPosition[][] = Array.from({ length: ringCount }, () => []);

  /** Increases whenever the set of members changes. */
  get version(): number {
    return this.#version;
  }

  get size(): number {
    return this.#positions.size;
  }

  has(id: NodeId): boolean {
    return this.#positions.has(id);
  }

  /** Adds a member. Returns false if it was already a member. */
  add(id: NodeId): boolean {
    if (this.#positions.has(id)) return false;
    const position = positionOf(id);
    this.#positions.set(id, position);
    this.#version += 1;
    for (const [ring, order] of this.#rings.entries()) order.splice(indexIn(order, ring, position), 0, position);
    return true;
  }

  /** Removes a member. Returns false if it was not a member. */
  remove(id: NodeId): boolean {
    const position = this.#positions.get(id);
    if (position === undefined) return false;
    this.#positions.delete(id);
    this.#version += 1;
    for (const [ring, order] of this.#rings.entries()) order.splice(indexIn(order, ring, position), 1);
    return true;
  }

  /** Returns the members that watch `id`. `id` need not be a member. */
  observersOf(id: NodeId): NodeId[] {
    const position = this.#positions.get(id) ?? positionOf(id);
    const observers: NodeId[] = [];
    for (let ring = 0; ring < ringCount; ring++) {
      const observer = this.#predecessor(ring, position, observers);
      if (observer === undefined) break;
      observers.push(observer);
    }
    return observers;
  }

  /** Returns the nodes that `id` watches: the members that have it among their observers. `id` need not be a member. */
  subjectsOf(id: NodeId): NodeId[] {
    const added = this.add(id);
    const position = this.#positions.get(id) as RingPosition;
    const candidates = new Set<NodeId>();
    for (const [ring, order] of this.#rings.entries()) {
      const index = indexIn(order, ring, position);
      // At most K - 1 nearer predecessors can be taken by other rings, so an observer is never further off.
      for (let step = 1; step <= Math.min(ringCount, order.length - 1); step++) {
        candidates.add((order[(index + step) % order.length] as RingPosition).id);
      }
    }
    const subjects = [...candidates].filter((candidate) => this.observersOf(candidate).includes(id));
    if (added) this.remove(id);
    return subjects.sort();
  }

  /** Returns the nearest member before `position` on a ring, skipping `position` itself and the members in `taken`. */
  #predecessor(ring: number, position: RingPosition, taken: readonly NodeId[]): NodeId | undefined {
    const order = this.#rings[ring] as RingPosition[];
    const start = indexIn(order, ring, position);
    for (let step = 1; step <= order.length; step++) {
      const { id } = order[(start - step + 2 * order.length) % order.length] as RingPosition;
      if (id !== position.id && !taken.includes(id)) return id;
    }
    return undefined;
  }
}

const maxPositions = 65_536;

/** Hashes a node id for each ring. All rings in the process share the results. */
const positionOf = memoized(maxPositions, (id: NodeId): RingPosition => {
  const at = Array.from({ length: ringCount }, (_, ring) =>
    createHash('sha256').update(Uint8Array.of(ring)).update(id).digest().readBigUInt64BE(0),
  );
  return { id, at };
});

/** Returns the index that `position` has, or would have, on a ring. Equal hashes are ordered by id. */
function indexIn(order: readonly RingPosition[], ring: number, position: RingPosition): number {
  const at = position.at[ring] as bigint;
  return partitionPoint(order.length, (index) => {
    const other = order[index] as RingPosition;
    const otherAt = other.at[ring] as bigint;
    return otherAt < at || (otherAt === at && other.id < position.id);
  });
}
