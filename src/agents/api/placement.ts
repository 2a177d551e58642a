/** The inputs and results of placement. `plan.ts` and `rebalance.ts` implement it. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import type { MemberInfo } from '../../protocols/membership/membership.ts';

/**
 * How one of the nodes that fit is chosen:
 * - `leastLoaded`: fewest agents for its free processor share.
 * - `spread`: fewest agents of the same kind.
 * - `pack`: most agents, so that other nodes stay empty. Set `requires` too, or one node gets all agents.
 * - `nearest`: shortest round trip from the node that asks.
 * - `keyed`: the owner of the agent's id. A node with a quarter more than its equal share of the kind is skipped.
 * - a function: the highest score.
 */
export type PlacementStrategy = 'leastLoaded' | 'spread' | 'pack' | 'nearest' | 'keyed' | PlacementScore;

/** Scores a node that fits; the highest score wins. It must be a pure function, or nodes will choose differently. */
export type PlacementScore = (candidate: PlacementCandidate, agent: SupervisedAgent) => number;

export interface PlacementCandidate {
  readonly node: HostNode;
  /** The node's remaining capacity, by resource. */
  readonly free: ReadonlyMap<string, number>;
  /** The supervised agents that run there, or will after this plan. */
  readonly agents: ReadonlyMap<AgentId, SupervisedAgent>;
}

/** An agent's requirements and preferences for its node. */
export interface PlacementRules {
  /**
   * Resources that must be free, such as `{ memoryMB: 500 }`.
   * A node that does not announce its `cpu` or `memoryMB` is assumed to have enough.
   */
  readonly requires?: Readonly<Record<string, number>>;
  readonly zone?: string;
  /** A role that the node must have. */
  readonly role?: string;
  /** Up to 32 ids or kinds of agents. The agent runs on the same node as one of them, if possible. */
  readonly near?: readonly string[];
  /** Up to 32 ids or kinds of agents that never share a node with this one. Name its own kind for one per node. */
  readonly apart?: readonly string[];
  /** Evens out the agents of its kind over the zones, before the strategy chooses a node. */
  readonly spread?: 'zone';
  /** Default `leastLoaded`. */
  readonly strategy?: PlacementStrategy;
}

export interface SupervisedAgent extends PlacementRules {
  readonly id: AgentId;
  readonly kind: string;
  /** Where it runs now; undefined for a new one. */
  readonly node?: NodeId | undefined;
  /** It has just started or moved. It does not move again yet, and measurements do not include it yet. */
  readonly starting?: boolean;
  /** It runs on one of these nodes only if it fits on no other. */
  readonly avoid?: readonly NodeId[];
}

/** A node that can run agents: a `Member`, plus the supervisor's data about it. */
export interface HostNode extends Pick<MemberInfo, 'name' | 'zone' | 'roles' | 'capacity'> {
  readonly id: NodeId;
  /** The kinds of agents that it can run. */
  readonly kinds: readonly string[];
  readonly rttMs?: number | undefined;
  /** It is shutting down, and gets no more agents. */
  readonly draining?: boolean;
  /** It joined recently. It gets new agents, but rebalancing does not move agents to it just to even out the load. */
  readonly recent?: boolean;
  /** Its `cpu` and `memoryMB` are measured, so what running agents use is already subtracted. */
  readonly measured?: boolean;
}

/** Agents of one kind on one node that have the same rules. Placing another agent does not visit them. */
export interface AgentGroup extends Pick<PlacementRules, 'requires' | 'apart'> {
  readonly node: NodeId;
  readonly kind: string;
  readonly ids: ReadonlySet<AgentId>;
  /** How many of them are `starting`. */
  readonly starting: number;
  readonly describe: (id: AgentId) => SupervisedAgent;
}

/** One node's view of the mesh. Equal views give equal plans, whatever the order of the lists. */
export interface PlacementView {
  readonly nodes: readonly HostNode[];
  readonly agents: readonly SupervisedAgent[];
  /** Further agents. */
  readonly groups?: readonly AgentGroup[];
}

/** Why a node may not run an agent. */
export interface Refusal {
  readonly node: NodeId;
  readonly code: 'draining' | 'kind' | 'zone' | 'role' | 'resource' | 'apart';
  /** What the agent needs: a kind, zone, role or amount; for `apart` the other agent or kind. */
  readonly needs?: string | number;
  /** What the node has instead. */
  readonly has?: string | number;
  /** The missing resource, if `code` is `resource`. */
  readonly resource?: string;
}

export interface Placement {
  readonly agent: AgentId;
  /** Undefined if no node fits; `refusals` then has a reason for each node. */
  readonly node: NodeId | undefined;
  /** How many nodes fit. */
  readonly fitting: number;
  readonly refusals: readonly Refusal[];
  /** A readable explanation, with one line for each node. */
  readonly text: string;
}

/** Too many agents run in one place. */
export interface Crowding {
  readonly code: 'crowded';
  readonly place: 'node' | 'zone';
  /** The kind of the agents that are counted; undefined if all are counted. */
  readonly kind: string | undefined;
  readonly agents: number;
  /** How many agents each place would have if they were spread evenly. */
  readonly equalPart: number;
}

export interface Move {
  readonly agent: AgentId;
  readonly from: NodeId;
  readonly to: NodeId;
  /** A `Refusal` means that the agent may no longer run on its current node. */
  readonly reason: Refusal | Crowding;
  /** How much the move helps, from 0 to 1: the fraction by which it reduces crowding, or 1 if it satisfies a rule. */
  readonly gain: number;
  /** The reason in words. */
  readonly text: string;
}

export interface Rebalancing {
  /** The most urgent first. */
  readonly moves: readonly Move[];
  /** Agents that may not run where they do, and fit on no other node. */
  readonly stuck: readonly Placement[];
}
