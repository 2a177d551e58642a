/** The types of registry queries: their options, and the strategies that choose one agent. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { AgentPath } from './criteria.ts';
import type { AgentRecord } from './record.ts';

export interface QueryOptions {
  /** The most records to return, counted from the start of the order. Default: all. */
  readonly limit?: number;
  /**
   * The path to sort by. The order is ascending, unless you pass `['path', 'desc']`. Ties are ordered by id.
   * Records without the field come last in both directions. Default: by id.
   */
  readonly orderBy?: AgentPath | readonly [path: AgentPath, direction: 'asc' | 'desc'];
  /** `zone` finds only agents in this node's zone, and `node` only agents on this node. Default `cluster`. */
  readonly scope?: 'cluster' | 'zone' | 'node';
}

/**
 * How one of several agents is chosen. No strategy chooses an `unhealthy` agent. An agent on a node that is suspected
 * to have failed is chosen only if there is no other.
 *
 * - `nearestHealthy`: prefers `healthy` to `degraded`, then this node, then this zone, then the shortest measured
 *   round trip. Ties are broken at random.
 * - `leastLoaded`: picks two agents at random, and chooses the one with fewer pending calls relative to its size.
 *   The size is the agent's `capacity.cpu`, or else the free `cpu` that its node announces, or else 1.
 *   A `degraded` agent counts as a quarter of its size.
 * - `roundRobin`: chooses the agents in turn, ordered by id. Each set of criteria has its own rotation.
 * - `random`: chooses each agent with equal probability.
 * - `sameZone`: works like `nearestHealthy`, but never chooses an agent outside this node's zone.
 */
export type BuiltInStrategy = (typeof builtInStrategies)[number];
export const builtInStrategies = ['nearestHealthy', 'leastLoaded', 'roundRobin', 'random', 'sameZone'] as const;

/** The information that a resolve strategy gets in addition to the candidates. */
export interface ResolveContext {
  readonly self: NodeId;
  readonly zone: string;
  /** Returns the measured round trip to a node in milliseconds: 0 for this node, and undefined if not measured. */
  rttMs(node: NodeId): number | undefined;
  /**
   * Returns the free resources that a node announces: its `capacity` option, and the values from `measureCapacity`.
   * The result is empty if nothing is known.
   */
  freeCapacity(node: NodeId): Readonly<Record<string, number>>;
  /** Returns the number of calls from this node to the agent that have not been answered yet. */
  pendingCalls(agent: AgentId): number;
  /** Returns a uniformly distributed number in [0, 1). */
  random(): number;
}

/**
 * Chooses one of the candidates, or returns undefined to choose none.
 * The list is ordered by id and never empty. Do not keep a reference to it.
 */
export type ResolveStrategy<Custom = Record<string, Value>> = (
  candidates: readonly AgentRecord<Custom>[],
  context: ResolveContext,
) => AgentRecord<Custom> | undefined;

export interface ResolveOptions<Custom = Record<string, Value>> extends Pick<QueryOptions, 'scope'> {
  /** Default `nearestHealthy`. */
  readonly strategy?: BuiltInStrategy | ResolveStrategy<Custom>;
  /** Agents that must not be chosen, such as one that has just failed. */
  readonly exclude?: readonly AgentId[];
}
