/**
 * `quorate/conformance`: test suites that every implementation of the protocols must pass. They work with any test
 * runner.
 *
 * @example
 * import { test } from 'node:test';
 * import { registryConformance } from 'quorate/conformance';
 * registryConformance({ test, create: async () => ({ registry, self, zone, stop }) });
 */
export { type AgentsNode, agentsConformance } from './conformance/agents.ts';
export { atomsConformance } from './conformance/coordination-atoms.ts';
export { type AuctionNode, auctionConformance } from './conformance/coordination-auctions.ts';
export { type BarrierNode, barrierConformance } from './conformance/coordination-barrier.ts';
export { type ClaimsNode, claimsConformance } from './conformance/coordination-claims.ts';
export type { GrantNode } from './conformance/coordination-locks.ts';
export { conformanceMachines, stateMachinesConformance } from './conformance/coordination-machines.ts';
export type { NamesNode } from './conformance/coordination-names.ts';
export { type ProposalNode, type ProposalSubject, proposalConformance } from './conformance/coordination-proposals.ts';
export { type ScopeNode, scopeConformance } from './conformance/coordination-scope.ts';
export { type TasksNode, tasksConformance } from './conformance/coordination-tasks.ts';
export { checkDeterminism, type DeterminismOptions } from './conformance/determinism.ts';
export { type BreakerNode, breakerConformance } from './conformance/infrastructure-breaker.ts';
export { type LimitedNode, limiterConformance } from './conformance/infrastructure-limiter.ts';
export { type MonitorNode, monitorConformance } from './conformance/infrastructure-monitor.ts';
export type { MessagingSubject } from './conformance/messaging-subject.ts';
export { registryConformance } from './conformance/registry.ts';
export type { RegistrySubject } from './conformance/registry-subject.ts';
export { type SchedulesNode, schedulesConformance } from './conformance/schedules.ts';
export { type StreamsNode, streamsConformance } from './conformance/streams.ts';
export type { AgentNode, ConformanceOptions, ConformanceSubject, MeshSubject } from './conformance/suite.ts';
export { type VariablesNode, variablesConformance } from './conformance/variables.ts';
export { agreedVariablesConformance } from './conformance/variables-agreed.ts';
export { type WorkflowsNode, workflowsConformance } from './conformance/workflows.ts';
