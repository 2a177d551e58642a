/** The types of `quorate` that have moved or have another name now, and the deprecated members of its interfaces. */

import type * as admin from '../admin.ts';
import type { Page } from '../base/deprecated.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type * as comparisons from '../base/selection/criteria.ts';
import type { AgentId, Value } from '../base/value.ts';
import type * as certificates from '../certificates.ts';
import type * as criteria from '../crdt/registry/criteria.ts';
import type * as queries from '../crdt/registry/queries.ts';
import type * as atoms from '../protocols/coordination/primitives/atoms/atoms.ts';
import type * as barrier from '../protocols/coordination/primitives/barrier/barrier.ts';
import type * as grants from '../protocols/coordination/primitives/locks/locks.ts';
import type * as membership from '../protocols/membership/membership.ts';
import type { Scope } from '../protocols/sharing/shared-entries.ts';
import type * as ordering from '../protocols/store/options.ts';

/** @deprecated Import it from `quorate/admin`. */
export type Accusation = admin.Accusation;
/** @deprecated Import it from `quorate/admin`. */
export type AgentBreakerStatus = admin.AgentBreakerStatus;
/** @deprecated Import it from `quorate/admin`. */
export type AnnouncedVariable = admin.AnnouncedVariable;
/** @deprecated Import it from `quorate/admin`. */
export type AuctionSummary = admin.AuctionSummary;
/** @deprecated Import it from `quorate/admin`. */
export type BarrierStatus = admin.BarrierStatus;
/** @deprecated Import it from `quorate/admin`. */
export type BreakerStatus = admin.BreakerStatus;
/** @deprecated Import it from `quorate/admin`. */
export type ControlServer = admin.ControlServer;
/** @deprecated Import it from `quorate/admin`. */
export type CoordinationStatus = admin.CoordinationStatus;
/** @deprecated Import it from `quorate/admin`. */
export type FeedStatus = admin.FeedStatus;
/** @deprecated Import it from `quorate/admin`. */
export type GrantHolder = admin.GrantHolder;
/** @deprecated Import it from `quorate/admin`. */
export type GrantInspection = admin.GrantInspection;
/** @deprecated Import it from `quorate/admin`. */
export type GrantSort = admin.GrantSort;
/** @deprecated Import it from `quorate/admin`. */
export type GrantWaiter = admin.GrantWaiter;
/** @deprecated Import it from `quorate/admin`. */
export type InfrastructureStatus = admin.InfrastructureStatus;
/** @deprecated Import it from `quorate/admin`. */
export type MailboxStatus = admin.MailboxStatus;
/** @deprecated Import it from `quorate/admin`. */
export type MeshStatus = admin.MeshStatus;
/** @deprecated Import it from `quorate/admin`. */
export type MonitorStatus = admin.MonitorStatus;
/** @deprecated Import it from `quorate/admin`. */
export type ObservedVariable<T = Value> = admin.ObservedVariable<T>;
/** @deprecated Import it from `quorate/admin`. */
export type PeerStatus = admin.PeerStatus;
/** @deprecated Import it from `quorate/admin`. */
export type RateLimiterStatus = admin.RateLimiterStatus;
/** @deprecated Import it from `quorate/admin`. */
export type ReplicaHealth = admin.ReplicaHealth;
/** @deprecated Import it from `quorate/admin`. */
export type ValidatorChange = admin.ValidatorChange;
/** @deprecated Import it from `quorate/admin`. */
export type ValidatorChangeOptions = admin.ValidatorChangeOptions;
/** @deprecated Import it from `quorate/admin`. */
export type ValidatorHealth = admin.ValidatorHealth;
/** @deprecated Import it from `quorate/admin`. */
export type ValidatorSet = admin.ValidatorSet;
/** @deprecated Import it from `quorate/admin`. */
export type Validators = admin.Validators;
/** @deprecated Import it from `quorate/admin`. */
export type VariableExplanation<T> = admin.VariableExplanation<T>;
/** @deprecated Import it from `quorate/admin`. */
export type VariableStatus = admin.VariableStatus;

/** @deprecated Import it from `quorate/certificates`. */
export type AuctionStatement = certificates.AuctionStatement;
/** @deprecated Import it from `quorate/certificates`. */
export type Certificate = certificates.Certificate;
/** @deprecated Import it from `quorate/certificates`. */
export type CertificateJson = certificates.CertificateJson;
/** @deprecated Import it from `quorate/certificates`. */
export type CertificateProblem = certificates.CertificateProblem;
/** @deprecated Import it from `quorate/certificates`. */
export type Certified = certificates.Certified;
/** @deprecated Import it from `quorate/certificates`. */
export type CertifiedDecision<Chosen = Value> = certificates.CertifiedDecision<Chosen>;
/** @deprecated Import it from `quorate/certificates`. */
export type EpochTrust = certificates.EpochTrust;
/** @deprecated Import it from `quorate/certificates`. */
export type LocalTrust = certificates.LocalTrust;

/** @deprecated Use `Coordination`. */
export type Atoms = atoms.Atoms;
/** @deprecated Use `OrderingOptions`. */
export type AuctionCallOptions = ordering.OrderingOptions;
/** @deprecated Use `ResolveOptions['strategy']`. */
export type BuiltInStrategy = queries.BuiltInStrategy;
/** @deprecated Use `LockOptions`. */
export type GrantOptions = grants.GrantOptions;
/** @deprecated Use `Coordination`. */
export type Grants = grants.Grants;
/** @deprecated Use `BarrierOptions['onLost']`. */
export type LossRule = barrier.LossRule;
/** @deprecated Iterate over `map.entries()`, which reads all pages. */
export type MapPage<V> = Page<atoms.MapEntry<V>>;
/** @deprecated Use `Member`. */
export type MemberInfo = membership.MemberInfo;
/** @deprecated Use `Members`. */
export type Membership = membership.Members;
/** @deprecated Use `MeshEvents['member']`. */
export type MembershipEvents = membership.MembershipEvents;
/** @deprecated Use `Criterion`. */
export type Operator = comparisons.Operator;
/** @deprecated Use `CriteriaObject`. */
export type OperatorObject = criteria.OperatorObject;
/** @deprecated Use `ReadOptions['consistency']`. */
export type ReadConsistency = ordering.ReadConsistency;
/** @deprecated Use `Scope`. */
export type VariableScope = Scope;

/** @deprecated Import it from `quorate/admin`. */
export interface ControlOptions extends admin.ControlOptions {
  /** @deprecated Use `bootstrap`. The node knows its data directory. */
  readonly options?: { readonly bootstrap?: readonly string[]; readonly dataDir?: string };
}
/** @deprecated Import it from `quorate/certificates`, where `name` is `mesh`. */
export interface GroupTrust extends Omit<certificates.GroupTrust, 'mesh'> {
  /** The name of the mesh. */
  readonly name: string;
}
/** @deprecated Import it from `quorate/certificates`. */
export type CertificateTrust = GroupTrust | certificates.CertificateTrust;

// Overloads cannot be added this way: they would come last, and `Parameters` would describe the deprecated form.

declare module '../protocols/coordination/primitives/atoms/atoms.ts' {
  interface Counter {
    /** @deprecated Use `get`. */
    value(options?: ordering.ReadOptions): Promise<number>;
  }

  interface MapEntries<V> extends Promise<Page<MapEntry<V>> & AsyncIterable<MapEntry<V>>> {}
}

declare module '../protocols/coordination/primitives/locks/locks.ts' {
  interface Election {
    /** @deprecated Use `watch`. */
    observe(options?: { readonly signal?: AbortSignal }): AsyncIterable<Leader | undefined>;
  }
}

declare module '../protocols/infrastructure/limiter/limiter.ts' {
  interface RateLimiterOptions {
    /** @deprecated Use `agent`. */
    readonly agents?: AgentId | criteria.Criteria | undefined;
  }
}

declare module '../protocols/membership/membership.ts' {
  interface Members {
    /** @deprecated Use `mesh.id`. */
    readonly self: NodeId;
    /** @deprecated Use `mesh.on('member', listener)`. */
    on<K extends keyof MembershipEvents>(type: K, listener: (event: MembershipEvents[K]) => void): () => void;
    /** @deprecated Leave it out: a node notices by itself that it has heard from a peer. */
    heardFrom(peer: NodeId): void;
  }
}

declare module '../protocols/messaging/limits.ts' {
  interface AgentLimits {
    /** @deprecated Use `concurrency`. */
    readonly maxConcurrent?: number;
    /** @deprecated Use `mailboxSize`. */
    readonly mailbox?: number;
  }
}

declare module '../protocols/variables/variables.ts' {
  interface CoordinateOptions<T> {
    /** @deprecated Leave it out. */
    readonly consistency?: 'strong';
  }
}
