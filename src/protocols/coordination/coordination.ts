/**
 * Coordination: state that must stay consistent even if nodes crash, hang or are malicious. One process
 * (`LocalOrdering`) or a group of validators (`group/`) orders the commands for the same reducers (`machine/`).
 * Each primitive has a folder in `primitives/` with its reducer, which validators run, and its handles, which callers use.
 *
 * Every operation has a deadline and takes an `AbortSignal`. Errors distinguish a command that has certainly not run
 * (`NO_QUORUM`) from one that may have run (`UNKNOWN_OUTCOME`).
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import type { ArchiveRole } from './archive/role.ts';
import type { InScope, OrderingOptions } from './client/ordering.ts';
import type { FoundingStatus } from './group/founding.ts';
import type { BarrierCounters } from './primitives/barrier/barrier.ts';
import type * as list from './primitives/list.ts';
import type { StorageUsage } from './storage/usage.ts';
import type { Progress, Validators } from './validators.ts';

/** The intersection of the methods of all listed primitives. */
export type PrimitiveMethods = {
  [Name in keyof typeof list]: (methods: NonNullable<(typeof list)[Name]['methods']>) => void;
}[keyof typeof list] extends (methods: infer All) => void
  ? All
  : never;

/**
 * Locks, elections, task queues, maps, votes and other state that has one value in the whole mesh.
 *
 * @remarks
 * All honest validators run the same commands in the same order, each at most once. Commands and reads are
 * linearizable, unless a read asks for `consistency: 'local'`. A result survives a crash of all validators, unless
 * `coordination.durable` is false. Watches see events in the order of the commands, and get the latest state if they
 * miss some.
 *
 * Operations are available while a quorum of validators can reach each other, and their clocks differ by less than 5 s.
 * Without a quorum, nothing is granted or revoked, but holders see their own leases expire. Expired leases are released
 * as soon as the quorum is back.
 *
 * These guarantees hold while at most `f` validators are malicious. With more, none holds, and the mesh may not notice.
 * With `f: 0`, one validator that is malicious or has lost its log can make two halves of the mesh decide separately.
 *
 * Every member can read everything here, except sealed bids before bidding is over. A node can vote, bid and arrive
 * only for its own agents. It can invent agents, though, so name the participants where that matters.
 *
 * Auctions, strong ids, strict rate limits, budgets and your state machines are kept in the validators' memory, each
 * within its own limit. When one is full, you can still read, renew, release and delete, and the others keep working.
 * Everything else is limited by the storage quota.
 */
export interface Coordination extends PrimitiveMethods {
  /** Lists the validators, reports their health, and changes them. */
  readonly validators: Validators;
  /**
   * Asks the validators how much of their quota is in use, and by what. In `hybrid` mode, `scope: 'zone'` asks those of
   * this node's zone. Rejects with `WRONG_VERSION` while a validator runs a release that has no quota.
   */
  storage(options?: OrderingOptions & InScope): Promise<StorageUsage>;
  /** Returns this node's local view of coordination, without contacting other nodes. */
  status(): CoordinationStatus;
}

export interface CoordinationStatus extends OrderingStatus {
  /** The validators of this node's zone, in `hybrid` mode. */
  readonly zone?: OrderingStatus;
  /** Counters of this node's barrier traffic since it started. */
  readonly barriers: BarrierCounters;
}

/** This node's view of the validators that order commands. */
export interface OrderingStatus {
  /** The group's id in hexadecimal, which `coordination.group` pins. Undefined while no group is known. */
  readonly group: string | undefined;
  readonly validators: readonly NodeId[];
  /** The validators that are alive and announce that they are validating. */
  readonly present: readonly NodeId[];
  /** How many validators must agree; 0 while none are known. */
  readonly quorum: number;
  /** How many malicious validators are tolerated. */
  readonly f: number;
  /** How many times the validators have changed since the group was founded. */
  readonly epoch: number;
  /** The number of this node's commands in flight. */
  readonly pending: number;
  /** How long the oldest command in flight has waited, in milliseconds. */
  readonly waitingMs: number;
  /** The replica in this process, if it is a validator. */
  readonly replica: ReplicaHealth | undefined;
  /** Why the validator of this process has stopped. */
  readonly failure: string | undefined;
  /**
   * Another group of validators in this mesh, founded separately. If `stands` is true, that group takes precedence,
   * and the group that this node follows orders no more commands.
   */
  readonly rival: RivalGroup | undefined;
  /** What this node waits for, while it knows no validators and may found the mesh. */
  readonly founding?: FoundingStatus | undefined;
  /** True if this node needs validators and knows none. It needs them if it has asked for them, or may become one. */
  readonly lacksValidators?: boolean;
  /** True if this node is a new validator that lacks the state, or is about to replace a missing one. */
  readonly awaitsSeat?: boolean;
  /** Set while there is one validator, and so one copy of the state, although other members offer to validate. */
  readonly awaited?: readonly AwaitedCandidate[] | undefined;
  /** The use of the storage when this node last read it. It reads it after its first command, or for `health()`. */
  readonly storage?: StorageUsage | undefined;
  /** The validators whose upgrade the group waits for, before it moves to the newest format. */
  readonly notUpgraded?: readonly NodeId[] | undefined;
  /** Set while the validator here copies the state from the others. `bytes` is how much it has copied. */
  readonly copying?: { readonly bytes: number } | undefined;
  /** The size of the large values that the validator here has left to the archive. */
  readonly coldBytes?: number | undefined;
  /** How many large values, or damaged chunks of them, the validator here has yet to fetch. */
  readonly missingValues?: number | undefined;
  /** How many of those no other running validator has either. */
  readonly lostValues?: number | undefined;
  /** How many of those are in an archive that the validator here was started without. */
  readonly strandedValues?: number | undefined;
  /** When the validator here last found damage in its rows or large values, in milliseconds since 1970. */
  readonly damagedAt?: number | undefined;
  /** Set if this node or a validator has the option `archive`. A page does not know it. */
  readonly archive?: ArchiveHealth | undefined;
}

/** How far the continuous backup is behind. */
export interface ArchiveHealth {
  /** This node's option, or else that of a validator. */
  readonly location: string;
  /**
   * The age of the oldest change that the archive lacks, in milliseconds; 0 if it has all. A node that does not archive
   * knows it only above 15 s.
   */
  readonly lagMs: number | undefined;
  /** The earliest point that can be restored, in milliseconds since 1970. Only a validator knows it. */
  readonly earliest: number | undefined;
  /** Why the store cannot be used. */
  readonly failure: string | undefined;
  /** What this group is to the archive. Only a validator knows that it is `current`. */
  readonly role?: ArchiveRole | undefined;
  /** The id of the node that holds the archive's lease. Only a validator knows it. */
  readonly writer?: string | undefined;
  /** True while the validator here has `takeOver` but not the lease, and so confirms nothing. */
  readonly lacksLease?: boolean | undefined;
  /** What each present validator reports. One without an archive has no `location`. `lagMs` is set above 15 s. */
  readonly validators: readonly {
    readonly id: NodeId;
    readonly location?: string | undefined;
    readonly lagMs?: number | undefined;
    readonly failure?: string | undefined;
  }[];
}

/** A member that offers to become a validator, and why it is none yet. */
export interface AwaitedCandidate {
  readonly id: NodeId;
  /**
   * - `gaining`, `outpaced`, `stuck`: it copies the state faster than that changes, more slowly, or without progress.
   * - `silent`: it does not answer.
   * - `old`: it runs an earlier release.
   * - `failed`: it cannot copy, and `failure` says why.
   * - `alone`: there is no second candidate.
   */
  readonly reason: 'gaining' | 'outpaced' | 'stuck' | 'silent' | 'old' | 'failed' | 'alone';
  readonly failure?: string | undefined;
}

export interface RivalGroup {
  readonly group: string;
  readonly validators: readonly NodeId[];
  readonly stands: boolean;
  /** True if that group has decided nothing. Its nodes then leave it by themselves. */
  readonly isBlank?: boolean;
}

export interface ReplicaHealth extends Progress {
  readonly primary: NodeId;
  /** How many batches this replica lags behind, according to the other validators. */
  readonly behind: number;
}
