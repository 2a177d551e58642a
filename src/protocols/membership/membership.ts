/** Members of the mesh, the state of each, and the accusations behind it. */
import type { NodeId } from '../../base/identity/node-id.ts';

/**
 * The state of a member, as seen by this node.
 * - `alive`: it answers, or no node suspects it.
 * - `suspect`: a node got no answer from it. Calls by criteria prefer agents on other nodes.
 * - `unreachable`: enough observers confirmed the failure. Pending calls fail, and its agents are hidden.
 * - `removed`: it has been unreachable for so long that its names and leases are given to other nodes.
 * - `left`: it shut down gracefully.
 *
 * @remarks
 * An unreachable process may be cut off and still working. It rejoins automatically when it answers again. If only one
 * process may do something, use a lock.
 */
export type MemberState = 'alive' | 'suspect' | 'unreachable' | 'removed' | 'left';

/** The information that a node publishes about itself in its signed feed. */
export interface MemberInfo {
  readonly addresses: readonly string[];
  /**
   * The display name: 1 to 64 characters of `a-z A-Z 0-9 . _ -`. Each node chooses its own, so it may not be unique.
   */
  readonly name: string;
  readonly zone: string;
  /** The home that the node belongs to, if it has one. That of a hybrid node is its zone. */
  readonly home?: string;
  readonly roles: readonly string[];
  /** Free resources by name, e.g. `{ cpu: 0.8, memoryMB: 2048 }`. */
  readonly capacity: Readonly<Record<string, number>>;
  /** The version of the quorate package that the node runs. */
  readonly version: string;
  /** The commit of that package, with `-dirty` if its sources were changed. Absent if the node does not know it. */
  readonly commit?: string;
  /** The version of the application, if the node has the option `release`. */
  readonly release?: string;
  /** The newest versions that the node knows of the wire protocol and of the agreed state, if it announces them. */
  readonly formats?: { readonly wire: number; readonly state: number };
  /**
   * The failing checks of the node's `mesh.health()` that keep it from working: `disk`, `event loop` or `validator`. A
   * node publishes them only while its health is monitored, as with `quorate up`.
   */
  readonly unready?: readonly string[];
  /** A number that the node increases to refute an accusation. Accusations against other incarnations are ignored. */
  readonly incarnation: number;
  /** The node's start time on its own wall clock, in milliseconds since 1970. */
  readonly startedAt: number;
}

export interface Member extends MemberInfo {
  readonly id: NodeId;
  readonly state: MemberState;
  /** When the member entered this state, in milliseconds since 1970 on the local wall clock. */
  readonly since: number;
  /** The smoothed round-trip time in milliseconds, if this node has measured it. */
  readonly rttMs: number | undefined;
}

/** One node's signed statement that another does not answer. */
export interface Accusation {
  readonly accuser: NodeId;
  readonly accused: NodeId;
  /** The incarnation of the accused to which the accusation applies. */
  readonly incarnation: number;
  readonly evidence: 'connection-reset' | 'missed-probes';
  /** The time of the accusation, in milliseconds since 1970 on the accuser's wall clock. */
  readonly at: number;
  /** A readable description, such as "3 probes unanswered for 3.6 s; 2 indirect probes failed". */
  readonly detail: string;
}

export interface MembershipEvents {
  change: { readonly member: Member; readonly previous: MemberState | undefined };
}

/** A neighbour's report on this node's clock and addresses. */
export interface Checkup {
  readonly node: NodeId;
  /** How far the neighbour's clock is ahead of the local one, in milliseconds. Accurate to half a round trip. */
  readonly clockAheadMs: number;
  /** The addresses of this node that the neighbour probed. `problem` explains why it could not connect. */
  readonly addresses: readonly { readonly address: string; readonly problem: string | undefined }[];
}

/**
 * The members of the mesh, as this node sees them. The event `member` of `mesh.on` reports changes.
 *
 * @remarks
 * A killed process is noticed within 1 s, and a paused process or a silent machine after about 5 s. A pause of 3 s is
 * tolerated. These times grow while the machines are overloaded. A departed node is remembered for up to an hour.
 *
 * In a partition, each side keeps working with its own members, except for what needs a quorum. After a partition of up
 * to a minute, all nodes agree on members and agents within 2 s. After a longer one, they find each other within half a
 * minute.
 *
 * If only the link between two nodes fails, both stay members. Calls between them fail with `NOT_DELIVERED` within a
 * second, and calls by criteria go to other agents.
 */
export interface Members {
  get(id: NodeId): Member | undefined;
  /**
   * Returns the display name of a node. If several nodes share the name, the end of the id is appended. If the name is
   * unknown, it returns only the end of the id.
   */
  nameOf(id: string): string;
  /** Returns all known members, including this node. `removed` and `left` members are included for a grace period. */
  members(): readonly Member[];
  /** Returns the accusations that are valid now: all, or those against one node. */
  accusations(of?: NodeId): readonly Accusation[];
  /**
   * Asks a few neighbours whether this node's clock is correct and whether they can reach its port. Takes a few seconds
   * if they cannot. Never rejects.
   */
  checkups(): Promise<readonly Checkup[]>;
}

/** What the other parts of a node use. */
export interface Membership extends Members {
  readonly self: NodeId;
  on<K extends keyof MembershipEvents>(type: K, listener: (event: MembershipEvents[K]) => void): () => void;
}

/** Reports whether a member has left, was removed, or has evidently ended because its host refuses connections. */
export function isGone(membership: Membership, id: NodeId): boolean {
  const state = membership.get(id)?.state;
  if (state !== 'unreachable') return state === 'left' || state === 'removed';
  const accusations = membership.accusations(id);
  return accusations.length > 0 && accusations.every(({ evidence }) => evidence === 'connection-reset');
}

/** How long a node keeps the last traces of a departed member, in milliseconds. One that returns later is like a new one. */
export const tracesMs = 24 * 3_600_000;
