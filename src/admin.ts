/**
 * `quorate/admin`: for operators and authors of tools. It creates keys, serves the control socket for the command line
 * and backs up data directories, which needs Node.js. It also has the types of statuses and other diagnostic results.
 */
export { backupDataDir, type RestoredNode, type RestoreOptions, restoreDataDir } from './composition/backup.ts';
export { ensureNodeKey } from './composition/node-key.ts';
export { type RecoveredNode, type RecoverOptions, recoverDataDir } from './composition/recover.ts';
export type { FeedStatus, MeshStatus, PeerStatus } from './composition/status.ts';
export { checkStoredFiles } from './composition/stored-files.ts';
export { type ControlOptions, type ControlServer, serveControl } from './control/server.ts';
export type { Finding, NodeHealth } from './finding.ts';
export type { AgentState, AgentStatus, RebalanceOptions } from './protocols/agents/agents.ts';
export type { Placement, Rebalancing } from './protocols/agents/placement/placement.ts';
export type { AuctionSummary } from './protocols/coordination/auctions/auctions.ts';
export type { BarrierStatus } from './protocols/coordination/barrier/barrier.ts';
export type {
  CoordinationStatus,
  OrderingStatus,
  ReplicaHealth,
  RivalGroup,
} from './protocols/coordination/coordination.ts';
export type { GrantHolder, GrantInspection, GrantSort, GrantWaiter } from './protocols/coordination/grants/grants.ts';
export type { FoundingStatus } from './protocols/coordination/group/founding.ts';
export type { TaskQuestion, TaskQueueStatus } from './protocols/coordination/tasks/tasks.ts';
export type {
  ValidatorChange,
  ValidatorChangeOptions,
  ValidatorHealth,
  ValidatorSet,
  Validators,
} from './protocols/coordination/validators.ts';
export type { AgentBreakerStatus, BreakerStatus } from './protocols/infrastructure/breaker/breaker.ts';
export type { EndedCall, InfrastructureStatus } from './protocols/infrastructure/infrastructure.ts';
export type { RateLimiterStatus, SharedLimit } from './protocols/infrastructure/limiter/limiter.ts';
export type { MonitorStatus } from './protocols/infrastructure/monitor/monitor.ts';
export type { Accusation, Checkup } from './protocols/membership/membership.ts';
export type { MailboxStatus } from './protocols/messaging/messaging.ts';
export type { OutboxEntry } from './protocols/outbox/outbox.ts';
export type {
  AnnouncedVariable,
  ObservedVariable,
  VariableExplanation,
  VariableStatus,
} from './protocols/variables/variables.ts';
export type { WorkflowEvent } from './protocols/workflows/workflows.ts';
