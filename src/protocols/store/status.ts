/** What a node reports about one group of validators. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { ArchiveRole } from './archive/role.ts';
import type { FoundingStatus } from './group/founding.ts';
import type { Progress } from './group/validators.ts';
import type { StorageUsage } from './quota/usage.ts';

/** This node's view of the validators that order commands. */
export interface OrderingStatus {
  /** The group's id in hexadecimal, which `coordination.group` pins. Undefined while no group is known. */
  readonly group: string | undefined;
  /** The id of the first group of all that this one continues. Absent unless it was restored or recovered. */
  readonly origin?: string | undefined;
  /** The latest anchor, for `coordination.anchor` and for verifiers. Absent until the validators have changed. */
  readonly anchor?: string | undefined;
  /** The option `coordination.anchor`, while no validator has sent that anchor. */
  readonly missingAnchor?: string | undefined;
  readonly anchorDispute?: AnchorDispute | undefined;
  readonly validators: readonly NodeId[];
  /** The validators that are alive and announce that they are validating. */
  readonly present: readonly NodeId[];
  /** At a validator: the others from which it has heard nothing for seconds. Absent if there are none. */
  readonly unheard?: readonly NodeId[] | undefined;
  /** True if the group once had three validators or more, and now has fewer. */
  readonly hasShrunk?: boolean | undefined;
  /** True if this node's `coordination.promoteUpTo` asks for fewer than three validators. */
  readonly staysSmall?: boolean | undefined;
  /** The highest `coordination.keepAtLeast` of the validators that run. Absent if none asks for more than one seat. */
  readonly keepAtLeast?: number | undefined;
  /** The running validators whose own options would keep fewer seats than those of another. Absent if there are none. */
  readonly keepingFewer?: readonly NodeId[] | undefined;
  /** The machines that came and went in the last week, if they hold the quorum, or there are too few others for three seats. */
  readonly intermittent?: readonly NodeId[] | undefined;
  /** While there is no quorum: the running machines that have a copy of the state, with the latest copy first. */
  readonly copies?: readonly NodeId[] | undefined;
  /** How many validators must agree; 0 while none are known. */
  readonly quorum: number;
  /** How many malicious validators are tolerated. */
  readonly f: number;
  /**
   * True if `f` is 0 although there is a fourth machine, because with its seat the outage of one zone or home would stop
   * all writes. `coordination.f: 1` adds that seat.
   */
  readonly forgoesFourthSeat?: boolean | undefined;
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
  /** True if it does not resume by itself, as when its log was deleted. The node then reports that it is not alive. */
  readonly needsRestart?: boolean | undefined;
  /** True while the validator here casts no vote, because its disk has lost some. The others give it a new seat. */
  readonly hasForgotten?: boolean | undefined;
  /** Set while the validator here keeps writes that the others lack. It does not vote until an operator has chosen a copy. */
  readonly fork?: Fork | undefined;
  /**
   * Another group of validators in this mesh, founded separately. If `stands` is true, that group takes precedence,
   * and the group that this node follows orders no more commands.
   */
  readonly rival: RivalGroup | undefined;
  /** The validators that have contradicted themselves. Absent if there are none. */
  readonly equivocators?: readonly Equivocator[] | undefined;
  /** What this node waits for, while it knows no validators and may found the mesh. */
  readonly founding?: FoundingStatus | undefined;
  /** True if this node needs validators and knows none. It needs them if it has asked for them, or may become one. */
  readonly lacksValidators?: boolean;
  /** Why this node founds no group for its home, and what to do about it. */
  readonly foundingObstacle?: string | undefined;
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
  /** How long the validator here takes to write and sync its log: the median of recent writes, in milliseconds. */
  readonly syncMs?: number | undefined;
  /** When the validator here last found damage in its rows or large values, in milliseconds since 1970. */
  readonly damagedAt?: number | undefined;
  /** At a validator whose clock differs from the agreed date by more than a minute: how far it is ahead. */
  readonly clockAheadMs?: number | undefined;
  /** At a validator: the latest correction that moved the agreed date backward, in milliseconds since 1970. */
  readonly dateSetBack?: { readonly from: number; readonly to: number } | undefined;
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
  /** True while the validator here has `takeOver`, and confirms nothing until the store works. */
  readonly isWaiting?: boolean | undefined;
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
   * - `alone`: there is no second candidate, or none outside its home.
   */
  readonly reason: 'gaining' | 'outpaced' | 'stuck' | 'silent' | 'old' | 'failed' | 'alone';
  readonly failure?: string | undefined;
}

/** A validator that has made two statements where it may make only one. */
export interface Equivocator {
  readonly id: NodeId;
  readonly statement: 'prePrepare' | 'prepare' | 'checkpoint' | 'viewChange';
  /**
   * True if this node has verified its signature on both. With f = 0, proposals are unsigned, and only the validator
   * that got both knows of them.
   */
  readonly isProven: boolean;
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

/** A node that knows of no group yet has a quorum of 0, and can decide nothing. */
export const hasQuorum = ({ present, quorum }: Pick<OrderingStatus, 'present' | 'quorum'>): boolean =>
  present.length >= Math.max(1, quorum);

/** Reports whether one disk holds the whole state, although the group has had more validators, or is meant to. */
export const hasOneCopy = ({ validators, hasShrunk, staysSmall, keepAtLeast }: OrderingStatus): boolean =>
  validators.length === 1 && (keepAtLeast !== undefined || (hasShrunk === true && staysSmall !== true));

/** Nodes announce that they validate this node's group, and no proof leads to them from its anchor. */
export interface AnchorDispute {
  readonly validators: readonly NodeId[];
  /** True if this node refuses writes meanwhile, because it has its anchor on the word of peers. */
  readonly givesWay: boolean;
}

/** Two copies of the agreed state have parted. */
export interface Fork {
  /** The validator that has voted with older data than it once had. */
  readonly forgetful: NodeId;
  /** The validator that has the writes which the others lack. */
  readonly intact: NodeId;
}
