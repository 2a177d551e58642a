/**
 * `createMesh`, errors and types: all that most programs need. Every part follows these conventions.
 *
 * - **Reading.** A method that reads this node's memory is synchronous. One that asks other nodes returns a promise,
 *   or an async iterable for a long list.
 * - **Time.** A duration is in milliseconds, and its name ends in `Ms`. A point in time is in milliseconds since 1970.
 * - **Waiting.** `timeoutMs` limits how long you wait, and `signal` cancels the wait. With `wait: false` you do not
 *   wait for something that is taken. `deadlineMs` ends a vote or a barrier for all participants. `leaseMs` is how long
 *   a holder that does not respond keeps what it holds.
 * - **Default timeouts.** A call to an agent has 60 s, and an operation of `mesh.coordination` 10 s. Waiting for
 *   leadership, or for the result of a task or workflow, has no limit.
 * - **Repeating.** `retries` counts the attempts after the first, for calls and steps. `attempts` counts all of them,
 *   for tasks.
 * - **Scope.** `scope` says which nodes share something: `'cluster'` (default), or else `'home'` where validators
 *   decide, and `'zone'` or `'node'` where none are involved.
 * - **Consistency.** `consistency: 'strong'` asks the validators to grant an agent's id. Variables have
 *   `sync: 'strong'`.
 * - **Loops.** Every `watch`, and `work` and `worker` of a queue, ends without an error when its `signal` aborts or the
 *   mesh stops. A wait for a single result rejects instead, and a stream that is cut short throws. Starting a loop on a
 *   stopped mesh throws `STOPPED`.
 * - **Events.** `mesh.on(type, listener)` reports the events of the node, and methods such as `onLost` those of one
 *   object. They return a function that removes the listener.
 * - **Ending.** Use `await using` for a mesh, a registration, a lock or a team, and `using` for a variable, breaker,
 *   limiter or monitor. `mesh.stop()` ends them all.
 * - **Errors.** Every expected failure is a {@link QuorateError} with a code. An unknown option is an error, too.
 *
 * @packageDocumentation
 */

// The empty exports of admin.ts and certificates.ts let the compiler name their types in a user's declarations.
export type {} from './admin.ts';
export type {
  AgentDefinition,
  AgentDetails,
  AgentError,
  AgentKind,
  Agents,
  DelayedMessage,
  DeleteAgentOptions,
  FailedAgent,
  InspectOptions,
  KeyedAgent,
  KeyRange,
  KindCount,
  SavedAgent,
} from './agents/api/agents.ts';
export type { AgentAlarms, AlarmOptions, AlarmStatus, AlarmTiming } from './agents/api/alarms.ts';
export type {
  ActionContext,
  AgentApi,
  AnswerContext,
  DefineAgentOptions,
  DeleteContext,
  Frozen,
  InvitedContext,
  LocalContext,
  QueryContext,
} from './agents/api/definition.ts';
export type { DurableCalls, DurableMethod, StartCallOptions } from './agents/api/durable.ts';
export type { AgentContext, AgentFactory, RunContext } from './agents/api/factory.ts';
export type { AgentList, AgentLists } from './agents/api/lists.ts';
export type { AgentKindOptions, HostOptions } from './agents/api/options.ts';
export type { PlacementRules, PlacementStrategy } from './agents/api/placement.ts';
export type { AnyApi, StartedAgent, StartOptions } from './agents/api/starting.ts';
export type { AskAllOptions, Team, TeamOptions, TeamRole } from './agents/api/team.ts';
export { defineAgent } from './agents/durable/definition/define-agent.ts';
export type { UnsetHomeOptions } from './agents/shared/homes/unset-options.ts';
export type {
  AccessGrant,
  ClientLimits,
  Need,
  Permission,
  Permissions,
  Principal,
  Resource,
  Verbs,
} from './base/access/access.ts';
export type { Access, Ban } from './base/access/access-control.ts';
export type { IdentityProvider, TokenClaims, TokenVerifier, VerifiedClaims } from './base/access/identity-provider.ts';
export type {
  BanOptions,
  EndWorkOptions,
  Erasure,
  ExportedItem,
  SubjectDataOptions,
  SubjectItem,
  SubjectOptions,
  Subjects,
  SubjectUsage,
} from './base/access/subjects.ts';
export type { Arrived } from './base/arrived.ts';
export type { ChainLimits } from './base/chain.ts';
export { type ErrorCode, type ErrorData, isQuorateError, QuorateError } from './base/errors.ts';
export { isNodeId, type NodeId } from './base/identity/node-id.ts';
export type { CarriedMessages, CrewReport, MessagesFor } from './base/links/crew-report.ts';
export type { SiteLeftOut } from './base/links/left-out.ts';
export type { MirrorAge } from './base/links/mirror-age.ts';
export type { SiteReport, SiteTrouble } from './base/links/site-report.ts';
export type { ChannelLoss, ChannelStatus, DroppedMessages } from './base/reporting/channel-status.ts';
export type { Logger, LogLevel, LogLevels, LogPart } from './base/reporting/log.ts';
export type { TraceContext } from './base/reporting/telemetry.ts';
export type { Where } from './base/selection/conditions.ts';
export { isNonRetryable, NonRetryableError, PublicError, type Thrown } from './base/thrown.ts';
export type { AgentId, Value } from './base/value.ts';
export type {} from './certificates.ts';
export { createMesh } from './control/create-mesh.ts';
export type { DocumentCounter, DocumentCounters } from './crdt/documents/counters/counter.ts';
export type { Criteria, CriteriaObject, Criterion } from './crdt/registry/criteria.ts';
export type { QueryOptions, ResolveContext, ResolveOptions, ResolveStrategy } from './crdt/registry/queries.ts';
export type {
  AgentMetadata,
  AgentRecord,
  Health,
  JsonSchema,
  MethodMetadata,
  StrongClaim,
} from './crdt/registry/record.ts';
export type { FindOptions, FoundAgent, FoundAgents } from './crdt/registry/search.ts';
export type {
  AcceptedAward,
  AllocateOptions,
  Allocation,
  AllocationBid,
  AllocationGoal,
  Award,
  UnawardedLot,
} from './features/allocation/api/allocation.ts';
export type {
  AgentChanges,
  BulkCallOptions,
  BulkDeleteAgentsOptions,
  BulkDeleteRunsOptions,
  BulkGroup,
  BulkOptions,
  BulkReport,
  BulkRerunOptions,
  BulkVerb,
  RunChanges,
  ScheduleChanges,
  TaskChanges,
} from './features/bulk/api/changes.ts';
export type { ChainOptions, Chains, RunInTree, RunTree, RunTreeOptions } from './features/chains/api/chains.ts';
export type { Crew, CrewGrant, Crews } from './features/links/api/crews.ts';
export type {
  ApproveDevicesOptions,
  EnrolmentKey,
  EnrolmentKeyOptions,
  FleetEnrolment,
  NamedGrant,
  NamedGrants,
  PendingDevice,
  PendingDevices,
} from './features/links/api/enrolment.ts';
export type { InviteOptions, LinkGrant, LinkStatus, MeshLinks } from './features/links/api/mesh-links.ts';
export type {
  Addressing,
  FlowCallOptions,
  MessageOptions,
  Recipient,
  SendOptions,
} from './features/messages/api/messages.ts';
export type {
  Round,
  RoundAnswer,
  RoundDecision,
  RoundEnd,
  RoundOutcome,
  RoundParticipant,
  RoundRule,
  RoundSeat,
  RoundStatus,
} from './features/rounds/api/round.ts';
export type {
  AnswerRoundOptions,
  AskRoundOptions,
  GetRoundOptions,
  ListRoundsOptions,
  RoundSummary,
  Rounds,
} from './features/rounds/api/rounds.ts';
export { borda } from './features/rounds/rules/borda.ts';
export { majorityVote, plurality } from './features/rounds/rules/first-choices.ts';
export { medianScore } from './features/rounds/rules/median-score.ts';
export type {
  MedianOutcome,
  MedianScoreOptions,
  RoundChoice,
  RuleOptions,
  RuleOutcome,
  SpoiledAnswer,
} from './features/rounds/rules/rules.ts';
export { schulze } from './features/rounds/rules/schulze.ts';
export type { AgentPageOptions, AgentSelection, SelectedAgent } from './features/selections/api/agents.ts';
export type { RunFields, RunPageOptions, RunSelection, SelectedRun } from './features/selections/api/runs.ts';
export type { ScheduleSelection, SelectedSchedule } from './features/selections/api/schedules.ts';
export type {
  ScanOptions,
  SelectedItem,
  Selection,
  SelectionCount,
  SelectionCountOptions,
  SelectionGroup,
  SelectionPage,
  SelectionPageOptions,
  UnreadableItems,
} from './features/selections/api/selection.ts';
export type { SelectedTask, TaskSelection } from './features/selections/api/tasks.ts';
export type { HomeChannels, HomeGroup, HomeStatus, MeshHomes } from './node/health/mesh-homes.ts';
export type { Mesh, MeshEvents } from './node/mesh.ts';
export type { CoordinationOptions, MeshOptions, OpenTelemetryApi } from './node/options.ts';
export type { Libp2pOptions, MeshLibp2p } from './p2p/libp2p-options.ts';
export type { Coordination } from './protocols/coordination/coordination.ts';
export type {
  Counter,
  MapChange,
  MapEntry,
  Sequence,
  StrongMap,
  Swap,
  Versioned,
  WatchOptions,
  WriteOptions,
} from './protocols/coordination/primitives/atoms/atoms.ts';
export type {
  Auction,
  AuctionMechanism,
  AuctionOptions,
  AuctionPhase,
  AuctionResult,
  AuctionState,
  AuctionTerms,
  BidAnswer,
  Bidder,
  BidOptions,
  BidQuestion,
  BidReceipt,
} from './protocols/coordination/primitives/auctions/auctions.ts';
export type {
  ArriveOptions,
  Barrier,
  BarrierOptions,
  BarrierPassage,
} from './protocols/coordination/primitives/barrier/barrier.ts';
export type {
  Claim,
  ClaimOptions,
  ClaimStatus,
  ClaimsOptions,
} from './protocols/coordination/primitives/claims/claims.ts';
export type { Invitee } from './protocols/coordination/primitives/invitee.ts';
export type {
  CampaignOptions,
  Election,
  Grant,
  Leader,
  Leadership,
  Lock,
  LockOptions,
  Permit,
  SemaphoreOptions,
} from './protocols/coordination/primitives/locks/locks.ts';
export { TokenGuard } from './protocols/coordination/primitives/locks/token-guard.ts';
export type {
  Ballot,
  Decision,
  DecisionOutcome,
  DecisionRule,
  Participant,
  ParticipantSpec,
  Proposal,
  ProposeOptions,
  Tally,
  Vote,
  Voter,
} from './protocols/coordination/primitives/proposals/proposals.ts';
export { defineStateMachine } from './protocols/coordination/primitives/state-machines/define.ts';
export type {
  StateMachine,
  StateMachineContext,
  StateMachineDefinition,
  StateMachineOptions,
} from './protocols/coordination/primitives/state-machines/state-machines.ts';
export type {
  GroupLimits,
  NewTask,
  QueueOptions,
  TakeOptions,
  Task,
  TaskGroupStatus,
  TaskInfo,
  TaskState,
  Tasks,
  WorkerOptions,
} from './protocols/coordination/primitives/tasks/tasks.ts';
export type {
  DocumentInfo,
  DocumentNews,
  DocumentSaveOptions,
  DocumentSyncOptions,
  Documents,
  DocumentVisit,
  KeepDocumentsOptions,
  KeptDocuments,
  OpenDocumentOptions,
  SharedDocument,
  VisitOptions,
} from './protocols/documents/documents.ts';
export type {
  BreakerCall,
  BreakerChange,
  BreakerOptions,
  BreakerState,
  CallVerdict,
  CircuitBreaker,
} from './protocols/infrastructure/breaker/breaker.ts';
export type { Infrastructure } from './protocols/infrastructure/infrastructure.ts';
export type {
  RateDecision,
  RateLimiter,
  RateLimiterOptions,
  Reservation,
} from './protocols/infrastructure/limiter/limiter.ts';
export type {
  Aggregation,
  Alert,
  AlertLevel,
  BuiltInMetric,
  Monitor,
  MonitorOptions,
} from './protocols/infrastructure/monitor/monitor.ts';
export type { Member, MemberState, Members } from './protocols/membership/membership.ts';
export {
  type Candidate,
  firstGood,
  type JointAnswer,
  judged,
  type MajorityOptions,
  type MedianOptions,
  majority,
  median,
  type WeightedOptions,
  weighted,
} from './protocols/messaging/answers.ts';
export type {
  CallAllOptions,
  CallOptions,
  CastAllOptions,
  CastOptions,
  StreamOptions,
} from './protocols/messaging/call-options.ts';
export type { AnsweredBy } from './protocols/messaging/call-policy.ts';
export type { AgentLimits } from './protocols/messaging/limits.ts';
export type {
  AgentHandler,
  Answer,
  Answered,
  Answers,
  CallContext,
  CallerNode,
  CastResult,
  Messaging,
  MethodHandler,
  Unanswered,
} from './protocols/messaging/messaging.ts';
export type { AgentRef } from './protocols/messaging/ref.ts';
export type {
  BatchOperation,
  BatchResult,
  LostEvent,
  RegisterOptions,
  Registration,
  Registry,
  RegistryEvent,
} from './protocols/registry/registry.ts';
export type { AgentTool } from './protocols/registry/tools.ts';
export type { Scope } from './protocols/sharing/shared-entries.ts';
export type { ForSubject, OrderingOptions, ReadOptions } from './protocols/store/options.ts';
export type { StorageUsage, StorageUser } from './protocols/store/quota/usage.ts';
export type {
  Brake,
  BrakedValue,
  BrakeOptions,
  BrakeStatus,
  Brakes,
  Floor,
  Upcoming,
} from './protocols/variables/brake-types.ts';
export type { ChoiceStatus, Extensible, NewChoice } from './protocols/variables/choice-types.ts';
export type {
  InContext,
  Learnt,
  Rating,
  RatingOptions,
  RatingResult,
  Standings,
  Trial,
  TrialOptions,
  TrialRequest,
} from './protocols/variables/learning-types.ts';
export type { Measure, MeasuredRating, MeasureOptions, MeasureStanding } from './protocols/variables/measure-types.ts';
export type {
  AffectedAgents,
  BoundedLearnOptions,
  BuiltInRule,
  ChoiceOptions,
  CompositeOptions,
  Contribution,
  CustomRule,
  ExtensibleOptions,
  JointOptions,
  JointSettings,
  JointValue,
  LearnOptions,
  NumberOptions,
  RangePolicy,
  UnratedOptions,
  VariableOptions,
} from './protocols/variables/variable-options.ts';
export type {
  CoordinateOptions,
  SetOptions,
  Variable,
  VariableChange,
  VariableNotice,
  Variables,
  VariableWrite,
} from './protocols/variables/variables.ts';
export type { VariableVerdict, VerdictRequest, VerdictRival } from './protocols/variables/verdict-types.ts';
export type { AcrossHomes } from './work/homes/listing-options.ts';
export type {
  ListSchedulesOptions,
  ScheduleDefinition,
  ScheduleDetails,
  SchedulePolicy,
  ScheduleStatus,
  Schedules,
  ScheduleTarget,
  ScheduleTick,
  ScheduleTiming,
} from './work/schedules/schedules.ts';
export { tickOf } from './work/schedules/tick-id.ts';
export type {
  AgentStreams,
  AppendOptions,
  ListStreamsOptions,
  OpenStreamOptions,
  ReadStreamOptions,
  Stream,
  StreamEntry,
  StreamInfo,
  StreamItem,
  StreamNotice,
  StreamReaderInfo,
  StreamRetention,
  StreamStatus,
  Streams,
  StreamWriter,
  SubscribeOptions,
  TopicSubscription,
} from './work/streams/streams.ts';
export type { Approval, ChildOptions, Flow, StepContext, StepOptions } from './work/workflows/calls.ts';
export type {
  FlowVariable,
  FlowVariableHandle,
  MeshFlow,
  RunArriveOptions,
  RunAuctionResult,
  RunLock,
  RunLockOptions,
} from './work/workflows/mesh-flow.ts';
export type { StepsOptions, WorkflowStep } from './work/workflows/step.ts';
export type {
  HistoryOptions,
  ListRunsOptions,
  RerunOptions,
  RunDelay,
  RunStatusOptions,
  StartRunOptions,
  Workflow,
  WorkflowOptions,
  WorkflowRun,
  WorkflowStatus,
  Workflows,
  WorkflowWait,
} from './work/workflows/workflows.ts';
