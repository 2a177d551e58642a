/** The deprecated types of `quorate/conformance`: subjects with other field names, and an options type for each suite. */

import type { NodeId } from '../base/identity/node-id.ts';
import type { AuctionNode } from '../conformance/coordination-auctions.ts';
import type { BarrierNode } from '../conformance/coordination-barrier.ts';
import type { GrantNode } from '../conformance/coordination-locks.ts';
import type { OwnedNames } from '../conformance/coordination-names.ts';
import type { BreakerNode } from '../conformance/infrastructure-breaker.ts';
import type { LimitedNode } from '../conformance/infrastructure-limiter.ts';
import type { MonitorNode } from '../conformance/infrastructure-monitor.ts';
import type { MessagingSubject } from '../conformance/messaging-subject.ts';
import type { RegistrySubject } from '../conformance/registry-subject.ts';
import type { ConformanceOptions, ConformanceSubject, MeshSubject } from '../conformance/suite.ts';
import type { Atoms } from '../protocols/coordination/primitives/atoms/atoms.ts';
import type { Proposals } from '../protocols/coordination/primitives/proposals/proposals.ts';
import type { StateMachines } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { Messaging, MethodHandler } from '../protocols/messaging/messaging.ts';
import type { Variables } from '../protocols/variables/variables.ts';
import type { CertificateTrust } from './types.ts';

interface Parties<Party> extends ConformanceSubject {
  readonly parties: readonly [Party, Party, Party];
}

interface EarlierProposalNode {
  readonly proposals: Proposals;
  readonly self: NodeId;
  register(agent: string): Promise<void>;
}

interface EarlierBreakerNode extends Pick<BreakerNode, 'infrastructure'> {
  readonly messaging: Pick<Messaging, 'call' | 'cast' | 'stream'>;
  register(agent: string, handler: (method: string) => unknown): Promise<unknown>;
}

/** @deprecated Use `AuctionNode`, where `node` is `id`. */
export interface AuctionParty extends Pick<AuctionNode, 'coordination'> {
  readonly node: NodeId;
  register(agent: string): Promise<void>;
}

/** @deprecated Use `BarrierNode`, where `barriers` is `coordination`. */
export interface BarrierSubjectNode {
  readonly barriers: BarrierNode['coordination'];
  readonly zone: string;
}

/** @deprecated Use `GrantNode`, where `node` is `id`. */
export interface GrantParty extends Pick<GrantNode, 'coordination'> {
  readonly node: NodeId;
}

/** @deprecated Use `MonitorNode`. */
export interface MonitorParty extends Omit<MonitorNode, 'register'> {
  register(agent: string, handler: Readonly<Record<string, MethodHandler>>): Promise<void>;
}

/** @deprecated Use `NamesNode`, where `self` is `id`. */
export interface NamesSubjectNode {
  readonly names: OwnedNames;
  readonly self: NodeId;
}

/** @deprecated Use `VariablesNode`, where `self` is `id`. */
export interface VariablesSubjectNode {
  readonly variables: Variables;
  readonly self: NodeId;
}

/** @deprecated Use `MeshSubject<Coordination>`. */
export type AtomsSubject = MeshSubject<Atoms>;
/** @deprecated Use `ConformanceOptions`. */
export type AtomsConformanceOptions = ConformanceOptions<AtomsSubject>;
/** @deprecated Use `MeshSubject<AuctionNode>`. */
export type AuctionSubject = Parties<AuctionParty>;
/** @deprecated Use `ConformanceOptions`. */
export type AuctionConformanceOptions = ConformanceOptions<AuctionSubject>;
/** @deprecated Use `MeshSubject<BarrierNode>`. */
export type BarrierSubject = MeshSubject<BarrierSubjectNode>;
/** @deprecated Use `ConformanceOptions`. */
export type BarrierConformanceOptions = ConformanceOptions<BarrierSubject>;
/** @deprecated Use `MeshSubject<BreakerNode>`. */
export type BreakerSubject = MeshSubject<EarlierBreakerNode>;
/** @deprecated Use `ConformanceOptions`. */
export type BreakerConformanceOptions = ConformanceOptions<BreakerSubject>;
/** @deprecated Use `MeshSubject<GrantNode>`. */
export type GrantSubject = Parties<GrantParty>;
/** @deprecated Use `ConformanceOptions`. */
export type GrantConformanceOptions = ConformanceOptions<GrantSubject>;
/** @deprecated Use `MeshSubject<LimitedNode>`. */
export type LimiterSubject = MeshSubject<LimitedNode>;
/** @deprecated Use `ConformanceOptions`. */
export type LimiterConformanceOptions = ConformanceOptions<LimiterSubject>;
/** @deprecated Use `MeshSubject<MonitorNode>`. */
export type MonitorSubject = Parties<MonitorParty>;
/** @deprecated Use `ConformanceOptions`. */
export type MonitorConformanceOptions = ConformanceOptions<MonitorSubject>;
/** @deprecated Use `MeshSubject<NamesNode>`. */
export type NamesSubject = MeshSubject<NamesSubjectNode>;
/** @deprecated Use `ConformanceOptions`. */
export type NamesConformanceOptions = ConformanceOptions<NamesSubject>;
/** @deprecated Use `MeshSubject<Coordination>`. */
export type StateMachinesSubject = MeshSubject<StateMachines>;
/** @deprecated Use `ConformanceOptions`. */
export type StateMachinesConformanceOptions = ConformanceOptions<StateMachinesSubject>;
/** @deprecated Use `MeshSubject<VariablesNode>`. */
export type VariablesSubject = MeshSubject<VariablesSubjectNode>;
/** @deprecated Use `ConformanceOptions`. */
export type VariablesConformanceOptions = ConformanceOptions<VariablesSubject>;
/** @deprecated Use `ConformanceOptions`. */
export type MessagingConformanceOptions = ConformanceOptions<MessagingSubject>;
/** @deprecated Use `ConformanceOptions`. */
export type RegistryConformanceOptions = ConformanceOptions<RegistrySubject>;
/** @deprecated Use `ConformanceOptions`. */
export type ProposalConformanceOptions = ConformanceOptions<
  MeshSubject<EarlierProposalNode> & { trust(): CertificateTrust }
>;
