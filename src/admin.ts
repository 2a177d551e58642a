/**
 * `quorate/admin`: for operators and authors of tools. It creates keys, serves the control socket for the command line
 * and backs up data directories, which needs Node.js. It also has the types of statuses and other diagnostic results.
 */

export type { AgentState, AgentStatus, RebalanceOptions } from './agents/api/agents.ts';
export type { Placement, Rebalancing } from './agents/api/placement.ts';
export type { LoggedOperation } from './base/access/attribution.ts';
export type { Finding, NodeHealth } from './base/reporting/finding.ts';
export { type ControlOptions, type ControlServer, serveControl } from './control/server.ts';
export type { AgentPause, Pause, PauseOptions, PauseOutcome, PauseTarget } from './features/pauses/api/pauses.ts';
export type { ArchiveExportOptions, ExportedLine, ExportOptions } from './features/transfer/api/export.ts';
export type { ImportLoss, ImportOptions, ImportProblem, ImportReport } from './features/transfer/api/import.ts';
export { exportArchive, exportData } from './features/transfer/control/export-data.ts';
export { importData } from './features/transfer/control/import-data.ts';
export {
  type BackupOptions,
  backupDataDir,
  meshOfBackup,
  type RestoredNode,
  type RestoreOptions,
  restoreDataDir,
} from './node/backup/backup.ts';
export {
  type ArchivedGroup,
  type ArchiveRestoreOptions,
  listArchive,
  promoteInArchive,
  type RestoredFromArchive,
  restoreFromArchive,
  type VerifiedArchive,
  verifyArchive,
} from './node/backup/from-archive.ts';
export { type RecoveredNode, type RecoverOptions, recoverDataDir } from './node/backup/recover.ts';
export { checkStoredFiles } from './node/backup/stored-files.ts';
export { ensureNodeKey } from './node/files/node-key.ts';
export type { FeedStatus, MeshStatus, PeerStatus } from './node/health/status.ts';
export { vacantDataDir } from './node/neighbours/vacant-data-dir.ts';
export { validatorDataDir } from './node/neighbours/validator-data-dir.ts';
export type { CoordinationStatus } from './protocols/coordination/coordination.ts';
export type { AuctionSummary } from './protocols/coordination/primitives/auctions/auctions.ts';
export type { BarrierStatus } from './protocols/coordination/primitives/barrier/barrier.ts';
export type {
  GrantHolder,
  GrantInspection,
  GrantSort,
  GrantWaiter,
} from './protocols/coordination/primitives/locks/locks.ts';
export type { TaskQuestion, TaskQueueStatus } from './protocols/coordination/primitives/tasks/tasks.ts';
export type { AgentBreakerStatus, BreakerStatus } from './protocols/infrastructure/breaker/breaker.ts';
export type { EndedCall, InfrastructureStatus } from './protocols/infrastructure/infrastructure.ts';
export type { RateLimiterStatus, SharedLimit } from './protocols/infrastructure/limiter/limiter.ts';
export type { MonitorStatus } from './protocols/infrastructure/monitor/monitor.ts';
export type { Accusation, Checkup } from './protocols/membership/membership.ts';
export type { MailboxStatus } from './protocols/messaging/messaging.ts';
export type { ArchiveRole } from './protocols/store/archive/role.ts';
export type { FoundingStatus } from './protocols/store/group/founding.ts';
export type {
  ValidatorChange,
  ValidatorChangeOptions,
  ValidatorHealth,
  ValidatorSet,
  Validators,
} from './protocols/store/group/validators.ts';
export type {
  ArchiveHealth,
  AwaitedCandidate,
  Fork,
  OrderingStatus,
  ReplicaHealth,
  RivalGroup,
} from './protocols/store/status.ts';
export type {
  AnnouncedVariable,
  ObservedVariable,
  VariableExplanation,
  VariableStatus,
} from './protocols/variables/variables.ts';
export type { OperationsLog } from './work/operations-log/operations-log.ts';
export type { WorkflowEvent } from './work/workflows/workflows.ts';
