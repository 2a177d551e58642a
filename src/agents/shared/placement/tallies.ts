/** Counts agents by node and kind, so that placing one more agent does not visit the others. Pure. */
import { addCount } from '../../../base/collections/maps.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';

/** The agents of one kind on one node. */
class Tally {
  readonly ids = new Set<AgentId>();
  /** How many of the agents began in each second. */
  readonly #began = new Map<number, number>();

  count(id: AgentId, beganMs: number, change: 1 | -1): void {
    if (change > 0) this.ids.add(id);
    else this.ids.delete(id);
    addCount(this.#began, Math.floor(beganMs / 1_000), change);
  }

  /** Returns how many agents began at that time or later, to the second. Forgets the earlier times. */
  beganSince(ms: number): number {
    let sum = 0;
    for (const [second, count] of this.#began) {
      if (second >= Math.floor(ms / 1_000)) sum += count;
      else this.#began.delete(second);
    }
    return sum;
  }
}

export class Tallies {
  readonly #byNode = new Map<NodeId, Map<string, Tally>>();

  nodes(): Iterable<NodeId> {
    return this.#byNode.keys();
  }

  /** Returns the tallies of a node, by kind. */
  of(node: NodeId): ReadonlyMap<string, Tally> {
    return this.#byNode.get(node) ?? new Map();
  }

  /** Adds an agent, or removes one that was added with the same arguments. */
  count(node: NodeId, kind: string, id: AgentId, beganMs: number, change: 1 | -1): void {
    const kinds = this.#byNode.get(node) ?? new Map<string, Tally>();
    const tally = kinds.get(kind) ?? new Tally();
    tally.count(id, beganMs, change);
    if (tally.ids.size > 0) kinds.set(kind, tally);
    else kinds.delete(kind);
    if (kinds.size > 0) this.#byNode.set(node, kinds);
    else this.#byNode.delete(node);
  }
}
