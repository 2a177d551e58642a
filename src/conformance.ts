/**
 * `quorate/conformance`: test suites for your own implementation of the registry, proposals, barriers, auctions,
 * breakers, rate limits, monitors or variables. They work with any test runner. `checkDeterminism` tests a state machine.
 *
 * @example
 * import { test } from 'node:test';
 * import { registryConformance } from 'quorate/conformance';
 * registryConformance({ test, create: async () => ({ registry, self, zone, stop }) });
 */
export { type AuctionNode, auctionConformance } from './conformance/coordination-auctions.ts';
export { type BarrierNode, barrierConformance } from './conformance/coordination-barrier.ts';
export { type ProposalNode, type ProposalSubject, proposalConformance } from './conformance/coordination-proposals.ts';
export { checkDeterminism, type DeterminismOptions } from './conformance/determinism.ts';
export { type BreakerNode, breakerConformance } from './conformance/infrastructure-breaker.ts';
export { type LimitedNode, limiterConformance } from './conformance/infrastructure-limiter.ts';
export { type MonitorNode, monitorConformance } from './conformance/infrastructure-monitor.ts';
export { registryConformance } from './conformance/registry.ts';
export type { RegistrySubject } from './conformance/registry-subject.ts';
export type { AgentNode, ConformanceOptions, ConformanceSubject, MeshSubject } from './conformance/suite.ts';
export { type VariablesNode, variablesConformance } from './conformance/variables.ts';
export { agreedVariablesConformance } from './conformance/variables-agreed.ts';
