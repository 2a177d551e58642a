/** The state of the grant reducer: claims, their resources, and how recent claims ended. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { AcquireCommand, Ending } from './commands.ts';
import type { PathSet } from './path-set.ts';

/** One acquisition, waiting or holding. */
export interface Claim {
  /** Node and id. An id is unique only within its node. */
  readonly key: string;
  readonly node: NodeId;
  readonly id: string;
  readonly name: string;
  readonly count: number;
  readonly leaseMs: number;
  value: Uint8Array | undefined;
  /** Set for claims on paths; derived from `value`. */
  pathSet: PathSet | undefined;
  /** The arrival number. Only the order is part of the state, not the number. */
  readonly place: number;
  /** 0 while waiting. */
  token: number;
  /** The agreed time at which the wait or the lease ends. */
  until: number;
}

/** All claims of a node. They come from a single run of that node. */
export interface NodeClaims {
  /** 0 if the node sent no epoch. */
  readonly epoch: number;
  readonly claims: Set<Claim>;
}

/** A resource with `permits` permits. It exists while a node holds it or waits for it. */
export interface Resource {
  readonly name: string;
  readonly sort: AcquireCommand['sort'];
  readonly permits: number;
  used: number;
  /** By key, in the order in which they were granted. */
  readonly holders: Map<string, Claim>;
  /** By key, in the order in which they will be granted. */
  readonly waiters: Map<string, Claim>;
}

export const claimKey = (node: string, id: string): string => `${node}/${id}`;

/** Longer than a command can be in flight. */
const rememberMs = 120_000;
const maxPerNode = 128;
const maxInAll = 20_000;

interface Ended {
  readonly node: NodeId;
  readonly how: Ending;
  readonly at: number;
}

/**
 * Records how claims ended, so that an acquire that is ordered after its own withdrawal does not wait without a caller.
 * The limit per node stops one node from evicting another's records.
 */
export class EndedClaims {
  readonly #ended = new Map<string, Ended>();
  readonly #byNode = new Map<NodeId, Set<string>>();

  get(key: string): Ending | undefined {
    return this.#ended.get(key)?.how;
  }

  /** Records an ending. `at` must not decrease between calls. */
  add(key: string, node: NodeId, how: Ending, at: number): void {
    this.#delete(key);
    const keys = this.#byNode.get(node) ?? new Set();
    this.#byNode.set(node, keys);
    this.#ended.set(key, { node, how, at });
    keys.add(key);
    if (keys.size > maxPerNode) this.#deleteFirst(keys);
    if (this.#ended.size > maxInAll) this.#deleteFirst(this.#ended.keys());
  }

  forgetOld(time: number): void {
    for (const [key, { at }] of this.#ended) {
      if (at + rememberMs > time) return;
      this.#delete(key);
    }
  }

  all(): [key: string, node: string, how: Ending, at: number][] {
    return [...this.#ended].map(([key, { node, how, at }]) => [key, node, how, at]);
  }

  clear(): void {
    this.#ended.clear();
    this.#byNode.clear();
  }

  #deleteFirst(keys: Iterable<string>): void {
    const [first] = keys;
    if (first !== undefined) this.#delete(first);
  }

  #delete(key: string): void {
    const ended = this.#ended.get(key);
    if (ended === undefined) return;
    this.#ended.delete(key);
    const keys = this.#byNode.get(ended.node);
    keys?.delete(key);
    if (keys?.size === 0) this.#byNode.delete(ended.node);
  }
}
