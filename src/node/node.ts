/** The implementation of `Mesh`. It builds the parts for its mode in order, and stops them in reverse order. */

import type { Agents } from '../agents/api/agents.ts';
import type { Access } from '../base/access/access-control.ts';
import { attempt, reportUnless } from '../base/catching.ts';
import { QuorateError, stopped } from '../base/errors.ts';
import { endOfId, type NodeId } from '../base/identity/node-id.ts';
import type { RunForPeer } from '../base/links/operations.ts';
import type { LoadControl } from '../base/load/load-control.ts';
import { type Survey, survey } from '../base/reporting/activity.ts';
import { FillNotes, fillNotes } from '../base/reporting/fill-notes.ts';
import type { Finding, NodeHealth } from '../base/reporting/finding.ts';
import { Log } from '../base/reporting/log.ts';
import { warnOnce } from '../base/reporting/warn-once.ts';
import type { Clock, Rng } from '../base/runtime/clock.ts';
import { DrainClock } from '../base/runtime/drain-clock.ts';
import { Emitter } from '../base/runtime/emitter.ts';
import { FaultBoundary } from '../base/runtime/fault-boundary.ts';
import { Lifecycle } from '../base/runtime/lifecycle.ts';
import { workMsWithin } from '../base/runtime/stop-budget.ts';
import type { AgentId, Value } from '../base/value.ts';
import { version } from '../base/version.ts';
import type { Criteria } from '../crdt/registry/criteria.ts';
import type { FeatureMesh, FeatureSchedules } from '../features/api.ts';
import type { MeshLibp2p } from '../p2p/libp2p-options.ts';
import type { Coordination } from '../protocols/coordination/coordination.ts';
import type { Documents } from '../protocols/documents/documents.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { Member, MemberState, Members } from '../protocols/membership/membership.ts';
import type {
  CallAllOptions,
  CallOptions,
  CastAllOptions,
  CastOptions,
  StreamOptions,
} from '../protocols/messaging/call-options.ts';
import type { AgentLimits } from '../protocols/messaging/limits.ts';
import type { Answers, CastResult, Messaging } from '../protocols/messaging/messaging.ts';
import type { AgentRef } from '../protocols/messaging/ref.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import { Suspects } from '../protocols/store/client/suspects.ts';
import type { Variables } from '../protocols/variables/variables.ts';
import type { OperationsLog } from '../work/operations-log/operations-log.ts';
import type { Schedules } from '../work/schedules/schedules.ts';
import type { Streams } from '../work/streams/streams.ts';
import type { Workflows } from '../work/workflows/workflows.ts';
import { HealthWatch } from './health/health.ts';
import type { MeshHomes } from './health/mesh-homes.ts';
import type { MeshStatus } from './health/status.ts';
import { type Assembly, checkEventName, type MeshEvents, type MeshParts } from './parts.ts';
import type { ResolvedOptions } from './resolved-options.ts';
import { isRootless } from './rootless.ts';
import type { NodeTelemetry } from './telemetry/figures.ts';

/** The environment in which a node runs. Simulations supply their own in place of the real machine. */
export interface Environment {
  readonly clock: Clock;
  readonly rng: Rng;
  /** Default: unknown, so that a simulation runs alike on every commit. */
  commit?(): string | undefined;
  /** Default: none. */
  telemetry?(options: ResolvedOptions<unknown>): Promise<NodeTelemetry | undefined>;
  /** Default: none, so that a simulation does not depend on the speed of its machine. */
  controlLoad?(parts: Pick<Environment, 'clock' | 'rng'>): LoadControl | undefined;
  /** Default: none, so the node serves no operation over a link. */
  readonly operations?: ((mesh: Node<Record<string, Value>>) => Promise<RunForPeer>) | undefined;
  assemble<Custom>(assembly: Assembly<Custom>): Promise<MeshParts<Custom>>;
}

/**
 * Keeps the process alive until the returned function is called. `Clock` timers do not do that, and a single-process
 * mesh has no socket. Without this, a program that awaits a call, a lock or a change would exit early.
 */
function holdProcess(): () => void {
  const timer = setInterval(() => undefined, 0x7fff_ffff);
  return () => clearInterval(timer);
}

function timeOfStop(
  stopWithinMs: number | undefined,
  clock: Clock,
  { signal }: Lifecycle,
): Pick<Clock, 'drain' | 'stoppingMs'> {
  let beganAt: number | undefined;
  signal.addEventListener('abort', () => (beganAt = clock.now()));
  const stoppingMs = (): number => (beganAt === undefined ? 0 : clock.now() - beganAt);
  if (stopWithinMs === undefined) return { stoppingMs };
  const drain = new DrainClock(clock);
  signal.addEventListener('abort', () => clock.after(workMsWithin(stopWithinMs), () => drain.hurry()));
  return { drain, stoppingMs };
}

export class Node<Custom> {
  readonly #options: ResolvedOptions<Custom>;
  readonly #events: Emitter<MeshEvents>;
  readonly #lifecycle: Lifecycle;
  readonly #faultBoundary: FaultBoundary;
  readonly #environment: Environment;
  readonly #startedAt: number;
  readonly #log: Log;
  readonly #onError: (error: unknown, where: string) => void;
  #state: MeshStatus['state'] = 'running';
  #parts: MeshParts<Custom> | undefined;
  #stopping: Promise<void> | undefined;
  #failure: QuorateError | undefined;
  #unarchived: QuorateError | undefined;
  /** Set once another node takes over. Aborting it ends the watch of that node. */
  #retirement: AbortController | undefined;
  #isDrained = false;
  #health: HealthWatch | undefined;
  #operations: Promise<RunForPeer> | undefined;
  #load: LoadControl | undefined;

  constructor(options: ResolvedOptions<Custom>, environment: Environment) {
    this.#options = options;
    this.#environment = environment;
    this.#startedAt = environment.clock.wallNow();
    const { logger, logLevel: levels } = options;
    const nameOf = (node: string): string => this.#parts?.membership.nameOf(node) ?? endOfId(node);
    this.#log = new Log({ logger, levels, clock: environment.clock, nameOf });
    this.#onError = this.#log.errorsOf('node');
    this.#events = new Emitter((error, type) => this.#onError(error, `listener of '${type}'`));
    this.#lifecycle = new Lifecycle((part, error) => this.#onError(error, `stopping ${part}`));
    const onFailure = (part: string, error: unknown, failures: number): void => {
      // Log the first failure, and later ones exponentially less often.
      if (Number.isInteger(Math.log2(failures))) this.#onError(error, `${part}, failure ${failures}`);
    };
    const ofStop = timeOfStop(options.stopWithinMs, environment.clock, this.#lifecycle);
    this.#faultBoundary = new FaultBoundary(environment.clock, onFailure, ofStop);
  }

  async start(): Promise<void> {
    const telemetry = await this.#environment.telemetry?.(this.#options as ResolvedOptions<unknown>);
    this.#load = this.#environment.controlLoad?.({
      clock: this.#faultBoundary.clockOf('node'),
      rng: this.#environment.rng,
    });
    const assembly: Assembly<Custom> = {
      load: this.#load,
      operations: () => this.#loadOperations(),
      checkHealth: () => this.#checkHealth(),
      fillNotes: new FillNotes(this.#faultBoundary.clockOf('node'), warnOnce(this.#log.of('node'))),
      suspects: new Suspects(this.#faultBoundary.clockOf('node')),
      options: { ...this.#options, logger: this.#log.of('node') },
      version,
      commit: this.#environment.commit?.(),
      clock: this.#faultBoundary.clockOf('node'),
      rng: this.#environment.rng,
      faultBoundary: this.#faultBoundary,
      lifecycle: this.#lifecycle,
      events: this.#events,
      fail: (error) => this.#fail(error),
      retire: (untilAbandoned) => void this.#retire(untilAbandoned),
      onUnarchived: (error) => {
        this.#unarchived = error;
        this.#log.of('node').error(error.message, { code: error.code });
      },
      telemetry,
      log: this.#log,
      onError: this.#onError,
    };
    const { signal } = this.#options;
    try {
      signal?.throwIfAborted();
      this.#lifecycle.add('process', holdProcess());
      this.#parts = await this.#environment.assemble(assembly);
      if (telemetry !== undefined)
        this.#lifecycle.add(
          'telemetry',
          telemetry.observe(() => ({
            ...this.status(),
            health: this.health(),
            homes: this.homes.list(),
            sites: this.#running.links.sites(),
            crew: this.#running.links.crewReadings(),
            runs: this.#running.runReadings?.(),
          })),
        );
      signal?.throwIfAborted();
    } catch (error) {
      await this.#lifecycle.stop(); // Releases resources such as the lock on the data directory.
      this.#log.stop();
      this.#faultBoundary.stop();
      throw error;
    }
    if (this.#failure !== undefined) {
      await this.stop();
      throw this.#failure;
    }
  }

  #loadOperations(): Promise<RunForPeer> {
    if (this.#parts !== undefined) this.#operations ??= this.#environment.operations?.(this as never);
    if (this.#operations !== undefined) return this.#operations;
    throw new QuorateError('NOT_DELIVERED', 'This node serves no operations yet.', { reason: 'unreachable' });
  }

  /** Hands this node's role as a validator over to other members. */
  async stepDown(): Promise<void> {
    await this.#running.stepDown?.();
  }

  get id(): NodeId {
    return this.#running.id;
  }

  get registry(): Registry<Custom> {
    return this.#running.registry;
  }

  get membership(): Members {
    return this.#running.membership;
  }

  get coordination(): Coordination {
    return this.#running.coordination;
  }

  get agents(): Agents {
    return this.#running.agents;
  }

  get homes(): MeshHomes {
    return this.#running.homes;
  }

  get workflows(): Workflows {
    return this.#running.workflows;
  }

  get links(): FeatureMesh['links'] {
    return this.#running.links.api;
  }

  get rounds(): FeatureMesh['rounds'] {
    return this.#running.rounds;
  }

  get tasks(): FeatureMesh['tasks'] {
    return this.#running.tasks;
  }

  get schedules(): Schedules & FeatureSchedules {
    return this.#running.schedules as Schedules & FeatureSchedules;
  }

  get operationsLog(): OperationsLog {
    return this.#running.operationsLog;
  }

  get access(): Access {
    return this.#running.access;
  }

  get streams(): Streams {
    return this.#running.streams;
  }

  get documents(): Documents {
    return this.#running.documents;
  }

  get variables(): Variables {
    return this.#running.variables;
  }

  get infrastructure(): Infrastructure {
    return this.#running.infrastructure;
  }

  get [fillNotes](): FillNotes {
    return this.#running.fillNotes;
  }

  get [survey](): Survey {
    return this.#running.survey;
  }

  get libp2p(): MeshLibp2p {
    const { libp2p } = this.#running;
    if (libp2p !== undefined) return libp2p;
    const text =
      this.#options.link !== undefined
        ? 'mesh.libp2p needs a real network, and a linked site has none besides its link. Give it listen or bootstrap.'
        : "mesh.libp2p needs a real network, and this mesh is local or simulated. Use createMesh with mode: 'cluster' or 'hybrid'.";
    throw new QuorateError('INVALID_OPTIONS', text, { mode: this.#options.mode });
  }

  call<Reply = Value>(target: AgentId | Criteria, message: unknown, options?: CallOptions): Promise<Reply> {
    return this.#checked(target, options).call<Reply>(target, message, options);
  }

  cast(target: AgentId | Criteria, message: unknown, options?: CastOptions): Promise<void> {
    return this.#checked(target, options).cast(target, message, options);
  }

  callAll<Reply = Value>(
    target: readonly AgentId[] | Criteria,
    message: unknown,
    options?: CallAllOptions,
  ): Answers<Reply> {
    return this.#checked(target, options).callAll<Reply>(target, message, options);
  }

  castAll(target: readonly AgentId[] | Criteria, message: unknown, options?: CastAllOptions): Promise<CastResult> {
    return this.#checked(target, options).castAll(target, message, options);
  }

  stream<Item = Value>(target: AgentId | Criteria, message: unknown, options?: StreamOptions): AsyncIterable<Item> {
    return this.#checked(target, options).stream<Item>(target, message, options);
  }

  #checked(target: unknown, options: CallOptions | undefined): Messaging {
    const { messaging } = this.#running;
    messaging.checkSend?.(target, options);
    return messaging;
  }

  ref<Api>(target: AgentId | Criteria): AgentRef<Api> {
    return this.#running.messaging.ref<Api>(target);
  }

  setAgentLimits(agent: AgentId, limits: AgentLimits): void {
    this.#running.messaging.setAgentLimits(agent, limits);
  }

  on<K extends keyof MeshEvents>(type: K, listener: (event: MeshEvents[K]) => void): () => void {
    checkEventName(String(type));
    return this.#events.on(type, listener);
  }

  status(): MeshStatus {
    const parts = this.#running;
    const { name, zone, home, release } = parts.membership.get(parts.id) as Member;
    const members: Record<MemberState, number> = { alive: 0, suspect: 0, unreachable: 0, removed: 0, left: 0 };
    for (const member of parts.membership.members()) members[member.state] += 1;
    const links = parts.links.status();
    const calls = parts.messaging.status();
    const coordination = parts.coordination.status();
    return {
      mode: this.#options.mode,
      state: this.#state,
      mesh: this.#options.mesh,
      meshId: isRootless(this.#options) ? groupOf(parts.homes, zone) : coordination.group,
      id: parts.id,
      name,
      zone,
      ...(home !== undefined && { home }),
      dataDir: parts.dataDir,
      ...(parts.persistence && { persistence: parts.persistence() }),
      discoverable: parts.discoverable ?? false,
      version,
      ...(release !== undefined && { release }),
      startedAt: this.#startedAt,
      addresses: parts.addresses(),
      peers: parts.peers(),
      members,
      agents: {
        here: this.#state === 'running' ? parts.registry.count({}, { scope: 'node' }) : 0,
        total: this.#state === 'running' ? parts.registry.count() : 0,
      },
      feeds: parts.feeds(),
      calls: {
        pending: parts.pendingCalls(),
        mailboxes: calls.mailboxes,
        retried: calls.retries,
        refused: calls.refused,
      },
      coordination,
      variables: parts.variables.status(),
      infrastructure: parts.infrastructure.status(),
      lag: parts.lag(),
      traffic: parts.traffic(),
      ...(links && { links }),
      joinFailures: parts.joinFailures(),
      refused: parts.refused(),
      lastRefused: parts.lastRefused(),
    };
  }

  health(): NodeHealth {
    this.#health ??= this.#watchHealth();
    return this.#health.now();
  }

  /** A question from another node starts no periodic checks, which would keep an idle device busy. */
  async #checkHealth(): Promise<readonly Finding[]> {
    if (this.#parts === undefined)
      throw new QuorateError('NOT_DELIVERED', 'This node is starting.', { reason: 'unreachable' });
    return this.#health?.now().findings ?? this.#watchHealth().once();
  }

  #watchHealth(): HealthWatch {
    const { membership, coordination, isolation, lookAtDisk, lookAtStorage } = this.#running;
    return new HealthWatch({
      clock: this.#faultBoundary.clockOf('health'),
      events: this.#events,
      lookAtDisk,
      lookAtStorage,
      facts: () => ({
        state: this.#state,
        failure: this.#failure?.message,
        isDrained: this.#isDrained,
        isReplaced: this.#retirement !== undefined,
        mode: this.#options.mode,
        coordination: coordination.status(),
        homes: this.homes.list(),
        isPinned: this.#options.coordination.group !== undefined,
        channels: this.#running.channels(),
        ofServices: this.#running.findings(),
        overload: this.#load?.overload,
        failing: this.#faultBoundary.failing(),
        isolation: this.#options.bootstrap.length === 0 ? undefined : isolation(),
        nameOf: (node) => membership.nameOf(node),
      }),
    });
  }

  drain(): Promise<void> {
    this.#isDrained = true;
    return this.#running.agents.drain();
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    if (this.#options.archive?.takeOver !== true) return this.#stopping;
    // Without a lasting disk, what the archive lacks is lost.
    return this.#stopping.then(() => this.#unarchived && Promise.reject(this.#unarchived));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    this.#state = 'stopping';
    this.#retirement?.abort(stopped());
    await this.#lifecycle.stop();
    this.#log.stop();
    this.#faultBoundary.stop();
    this.#state = 'stopped';
    this.#health?.stop();
    this.#events.emit('stopped', { error: this.#failure, ...(this.#unarchived && { unarchived: this.#unarchived }) });
  }

  /** A process that ended now would be restarted, and would take the mesh back. So it ends only if nobody has the mesh. */
  async #retire(untilAbandoned: (signal: AbortSignal) => Promise<void>): Promise<void> {
    // A node that is still starting is asked again.
    if (this.#state !== 'running' || this.#parts === undefined) return;
    const location = this.#options.archive?.url ?? '';
    const release = holdProcess();
    this.#state = 'stopping';
    this.#retirement = new AbortController();
    this.#log.of('node').warn(`Another node takes over this mesh through ${location}. This one serves no more.`);
    this.#events.emit('replaced', { location });
    await this.#lifecycle.stop();
    await untilAbandoned(this.#retirement.signal).catch(
      reportUnless(this.#onError, 'watching the successor', 'STOPPED'),
    );
    release();
    if (this.#retirement.signal.aborted) return;
    const message = `The node that took over this mesh no longer writes to ${location}. Start this node again, so that it takes the mesh back. runMesh and 'quorate up' do that themselves.`;
    this.#fail(new QuorateError('STOPPED', message, { location, reason: 'replaced' }));
  }

  #fail(error: QuorateError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#log.of('node').error(error.message, { code: error.code });
    // During startup, `start` stops the node and throws the error itself. No other code has the node yet.
    if (this.#parts !== undefined) this.#stopping ??= this.#stop();
  }

  get #running(): MeshParts<Custom> {
    if (this.#parts === undefined) throw new Error('unreachable: createMesh hands out only nodes that have started');
    return this.#parts;
  }
}

function groupOf(homes: MeshHomes, home: string): string | undefined {
  return attempt(() => homes.at(home).validators.list().group, 'NO_VALIDATORS', 'NOT_FOUND');
}
