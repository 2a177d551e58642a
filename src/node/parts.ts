/** The parts of a mesh in every mode. `assemble` returns them, and `mesh.ts` wraps them. */

import type { Agents, FailedAgent } from '../agents/api/agents.ts';
import type { StoppedNode } from '../agents/supervised/resumption/last-run.ts';
import type { Access } from '../base/access/access-control.ts';
import { didYouMean } from '../base/checks/known-names.ts';
import { QuorateError } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { CrewReadings } from '../base/links/crew-report.ts';
import type { RunForPeer } from '../base/links/operations.ts';
import type { Reporting } from '../base/links/site-report.ts';
import type { LoadControl } from '../base/load/load-control.ts';
import type { Survey } from '../base/reporting/activity.ts';
import type { ChannelStatus } from '../base/reporting/channel-status.ts';
import type { FillNotes } from '../base/reporting/fill-notes.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { Log } from '../base/reporting/log.ts';
import type { Clock, Rng } from '../base/runtime/clock.ts';
import type { Emitter } from '../base/runtime/emitter.ts';
import type { FaultBoundary } from '../base/runtime/fault-boundary.ts';
import type { Lifecycle } from '../base/runtime/lifecycle.ts';
import type { FeatureMesh } from '../features/api.ts';
import type { MeshLibp2p } from '../p2p/libp2p-options.ts';
import type { LinkTransport } from '../p2p/link/transport.ts';
import type { Coordination } from '../protocols/coordination/coordination.ts';
import type { Documents } from '../protocols/documents/documents.ts';
import type { BreakerChange } from '../protocols/infrastructure/breaker/breaker.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { Alert } from '../protocols/infrastructure/monitor/monitor.ts';
import type { Member, MemberState, Membership } from '../protocols/membership/membership.ts';
import type { LocalMessaging } from '../protocols/messaging/local.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import type { Suspects } from '../protocols/store/client/suspects.ts';
import type { Variables } from '../protocols/variables/variables.ts';
import type { DiskRoom } from '../storage/disk-room.ts';
import type { OperationsLog } from '../work/operations-log/operations-log.ts';
import type { Schedules } from '../work/schedules/schedules.ts';
import type { Streams } from '../work/streams/streams.ts';
import type { Workflows } from '../work/workflows/workflows.ts';
import type { MeshHomes } from './health/mesh-homes.ts';
import type { FeedStatus, MeshStatus, PeerStatus } from './health/status.ts';
import type { ResolvedOptions } from './resolved-options.ts';
import type { NodeTelemetry, RunReadings } from './telemetry/figures.ts';

/** The events of `mesh.on`. */
export interface MeshEvents {
  /** A member appeared (`previous` undefined) or changed its state. */
  member: { readonly member: Member; readonly previous: MemberState | undefined };
  /** A bootstrap address did not work; it is tried again for as long as the mesh runs. `error.code` says why. */
  joinFailed: { readonly address: string; readonly error: QuorateError };
  /** A node signed contradictory or invalid entries. This node ignores its entries from now on. */
  quarantined: { readonly node: NodeId; readonly reason: string };
  /** This node rejected a peer, or something that a peer sent. */
  refused: { readonly peer: NodeId | undefined; readonly reason: string };
  /** The set of validators has changed. */
  validators: { readonly epoch: number; readonly validators: readonly NodeId[]; readonly f: number };
  /**
   * A second group of validators was founded separately under this mesh's name.
   * If `stands` is true, that group prevails and this node's group stops deciding. Otherwise that group stops.
   */
  rivalValidators: { readonly group: string; readonly validators: readonly NodeId[]; readonly stands: boolean };
  /** This process's validator has stopped, for example on a full disk or a damaged log. The process keeps running. */
  validatorFailed: { readonly error: QuorateError };
  /** A validator signed two contradicting messages. */
  equivocation: { readonly node: NodeId; readonly kind: string };
  /** A breaker of this node opened, let a probe through, or closed. Failures on other nodes can cause this, too. */
  breaker: BreakerChange;
  /** A monitor's incident started, changed level or ended. Emitted once on each node that has the monitor. */
  alert: Alert;
  /** An agent failed too often, so the mesh no longer restarts it. Emitted on the node where it ran. */
  agentFailed: FailedAgent;
  /** A health finding of this node started, changed or ended. Emitted only after `health()` has been called. */
  health: { readonly finding: Finding; readonly ended: boolean };
  /** Another node defines one of this node's variables differently, and its definition prevails. */
  definitionConflict: { readonly variable: string; readonly error: QuorateError };
  /**
   * Another node takes over the mesh (`archive.takeOver`). This one serves no more, but stays alive until `stop`, so that
   * no process manager restarts it. If the other node goes away, this one emits `stopped` with an error.
   */
  replaced: { readonly location: string };
  /**
   * The mesh has stopped. `error` is set if it had to, for example because another process uses its identity.
   * `unarchived` is set if the archive lacks changes that were confirmed.
   */
  stopped: { readonly error: QuorateError | undefined; readonly unarchived?: QuorateError };
}

const eventNames = Object.keys({
  member: true,
  joinFailed: true,
  quarantined: true,
  refused: true,
  validators: true,
  rivalValidators: true,
  validatorFailed: true,
  equivocation: true,
  breaker: true,
  alert: true,
  agentFailed: true,
  health: true,
  definitionConflict: true,
  replaced: true,
  stopped: true,
} satisfies Record<keyof MeshEvents, true>);

/** Throws `INVALID_ARGUMENT` for an event that a mesh never emits. */
export function checkEventName(type: string): void {
  if (eventNames.includes(type)) return;
  const hint = didYouMean(type, eventNames);
  const text = `mesh.on has no event '${type}'${hint}. It has ${eventNames.join(', ')}.`;
  throw new QuorateError('INVALID_ARGUMENT', text, { fields: { type: `is not an event${hint}` } });
}

/** What a platform tells of its disk and network. */
export interface PlatformReport {
  readonly dataDir: string | undefined;
  addresses(): readonly string[];
  peers(): readonly PeerStatus[];
  feeds(): readonly FeedStatus[];
  lag(): MeshStatus['lag'];
  traffic(): MeshStatus['traffic'];
  joinFailures(): MeshStatus['joinFailures'];
  refused(): MeshStatus['refused'];
  lastRefused(): MeshStatus['lastRefused'];
  pendingCalls(): number;
  /** Returns why this node is alone although it expects other nodes, or undefined if it is not. */
  isolation(): string | undefined;
  /** Undefined if the node persists nothing. */
  readonly lookAtDisk: (() => Promise<DiskRoom>) | undefined;
}

/** The mode-specific parts that `Mesh` wraps. */
export interface MeshParts<Custom> extends PlatformReport {
  readonly id: NodeId;
  /** Only in a page that has a data directory. */
  readonly persistence?: () => MeshStatus['persistence'];
  /** Whether other nodes on this machine find this one automatically. Default false. */
  readonly discoverable?: boolean;
  /** Hands this node's validator role over to other members, if it has one and there are any. Never rejects. */
  readonly stepDown?: (() => Promise<void>) | undefined;
  readonly registry: Registry<Custom>;
  readonly messaging: LocalMessaging;
  readonly membership: Membership;
  readonly coordination: Coordination;
  /** As in `CoordinationParts`. */
  readonly lookAtStorage: () => void;
  readonly homes: MeshHomes;
  /** Returns the channels of the groups that this node validates. */
  channels(): readonly ChannelStatus[];
  readonly agents: Agents & { drain(): Promise<void> };
  /** Returns the problems that the services report. */
  readonly findings: () => readonly Finding[];
  readonly survey: Survey;
  readonly fillNotes: FillNotes;
  /** Returns undefined unless metrics are collected. */
  readonly runReadings?: () => RunReadings | undefined;
  readonly workflows: Workflows;
  readonly rounds: FeatureMesh['rounds'];
  readonly tasks: FeatureMesh['tasks'];
  readonly schedules: Schedules;
  readonly streams: Streams;
  readonly access: Access;
  readonly operationsLog: OperationsLog;
  readonly links: {
    readonly api: FeatureMesh['links'];
    status(): MeshStatus['links'];
    sites(): readonly Reporting[] | undefined;
    crewReadings(): CrewReadings | undefined;
  };
  readonly documents: Documents;
  readonly variables: Variables;
  readonly infrastructure: Infrastructure;
  /** Undefined without a real network. */
  readonly libp2p?: MeshLibp2p | undefined;
}

/** The inputs for building a mesh. */
export interface Assembly<Custom> {
  readonly options: ResolvedOptions<Custom>;
  readonly version: string;
  readonly commit?: string | undefined;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly lifecycle: Lifecycle;
  readonly suspects: Suspects;
  readonly fillNotes: FillNotes;
  /** Undefined in a simulation, where work takes no time. */
  readonly load?: LoadControl | undefined;
  /** Default: one on libp2p. */
  readonly linkTransport?: LinkTransport | undefined;
  /** Resolves with the operations that cross links. Throws `NOT_DELIVERED` until the node has started. */
  readonly operations: () => Promise<RunForPeer>;
  /** Resolves with this node's findings, for another node. Rejects with `NOT_DELIVERED` until the node has started. */
  readonly checkHealth: () => Promise<readonly Finding[]>;
  readonly events: Emitter<MeshEvents>;
  /** Called with the addresses once the network is listening, and awaited before any dial. */
  readonly onListening?: (addresses: readonly string[]) => Promise<void>;
  /** As in `MeshMembershipOptions`. */
  readonly neighbours?: readonly string[];
  /** Gives each part its own clock, so that a failing timer is attributed to its part and retried. */
  readonly faultBoundary: FaultBoundary;
  /** Whether this node, rather than another on this machine, may validate its home. Default true. */
  readonly mayDecide?: boolean;
  /** Set if validators are chosen automatically. `founder` is this machine's, if this node may found the mesh for it. */
  readonly founding?: { readonly founder: NodeId | undefined } | undefined;
  /** Whether the caller holds the data directory's lock, and releases it after the mesh stops. Default false. */
  readonly isDataDirLocked?: boolean;
  /**
   * Reads the disks of stopped nodes that take turns with this one on its machine. Default: there are none.
   * @internal Its type would lead the published declarations to valibot.
   */
  readonly stoppedBeside?: (() => Promise<readonly StoppedNode[]>) | undefined;
  /** Stops the mesh after a fatal error. */
  readonly fail: (error: QuorateError) => void;
  /** Stops the parts for a successor. `untilAbandoned` resolves when no successor runs any more. */
  readonly retire: (untilAbandoned: (signal: AbortSignal) => Promise<void>) => void;
  /** Tells `stop` that the archive lacks changes. */
  readonly onUnarchived: (error: QuorateError) => void;
  /** Undefined if telemetry is off. */
  readonly telemetry?: NodeTelemetry | undefined;
  readonly log: Log;
  /** Logs errors that have no caller to be thrown to. */
  readonly onError: (error: unknown, where: string) => void;
}

/** Returns the assembly for one part, with that part's own logger, clock and error handler. */
export function partOf<Custom>(assembly: Assembly<Custom>, part: string): Assembly<Custom> {
  const { options, log, faultBoundary } = assembly;
  return {
    ...assembly,
    options: { ...options, logger: log.of(part) },
    clock: faultBoundary.clockOf(part),
    onError: log.errorsOf(part),
  };
}
