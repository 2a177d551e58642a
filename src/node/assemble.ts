/**
 * Builds a mesh. Every mode has the same parts, started in dependency order and stopped in reverse.
 * Only the `Platform` differs between a single process, a cluster member and a simulation.
 */

import { checkCallers } from '../agents/durable/definition/callers.ts';
import type { SleepingKinds } from '../agents/durable/sleep/kinds.ts';
import { RelayedWaker } from '../agents/durable/sleep/relayed-waker.ts';
import { alarmsOver } from '../agents/shared/alarms/mesh-alarms.ts';
import { OrderedDocuments } from '../agents/shared/documents/ordered-documents.ts';
import { screenBy } from '../agents/shared/guard/screens.ts';
import { homesFindings } from '../agents/shared/homes/findings.ts';
import { KnownHomes } from '../agents/shared/homes/known-homes.ts';
import { mayBeOfKind, onDeploy } from '../agents/shared/hosts/deploys.ts';
import { hostsFindings } from '../agents/shared/policy/findings.ts';
import { Policies } from '../agents/shared/policy/policies.ts';
import { HomeRecords } from '../agents/shared/states/home-records.ts';
import { noResumption, type Resumption } from '../agents/supervised/resumption/resumption.ts';
import type { OwnStore } from '../agents/supervised/saves/own-store.ts';
import type { StatePeers } from '../agents/supervised/saves/peers.ts';
import { isOneOf } from '../base/catching.ts';
import { stopped } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Finding } from '../base/reporting/finding.ts';
import { stacksTo } from '../base/reporting/log.ts';
import { warnOnce } from '../base/reporting/warn-once.ts';
import { HybridClock } from '../base/runtime/hlc.ts';
import type { FormerFeed } from '../crdt/feeds/feed-file.ts';
import { callAcrossLinks } from '../features/links/node/link-calls.ts';
import { mirrorOfSite, serveMirrorsAtHub, unmirroredFindings } from '../features/links/node/mirrors.ts';
import { NodeLinks } from '../features/links/node/node-links.ts';
import { HomeRounds } from '../features/rounds/records/home-rounds.ts';
import type { CoordinationParts } from '../protocols/coordination/primitives.ts';
import type { MeshDocuments } from '../protocols/documents/mesh-documents.ts';
import type { DocumentsParts } from '../protocols/documents/parts.ts';
import type { MemberInfo, Membership } from '../protocols/membership/membership.ts';
import type { LocalMessaging, LocalMessagingOptions } from '../protocols/messaging/local.ts';
import { WaitingCalls } from '../protocols/messaging/waiting-calls.ts';
import type { ExclusiveNames } from '../protocols/registry/exclusive-names.ts';
import type { LocalRegistry, RegistryDependencies } from '../protocols/registry/local-registry.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import type { NamedValue } from '../protocols/replication/feed-journal.ts';
import type { SharedEntries } from '../protocols/sharing/shared-entries.ts';
import type { Store } from '../protocols/store/store.ts';
import { type Groups, type Home, type Homes, servedBy } from '../work/homes/homes.ts';
import { MeshOutbox, type OutboxParts } from '../work/outbox/mesh-outbox.ts';
import { OrphanedOutboxes } from '../work/outbox/orphaned-outboxes.ts';
import { SharedReceipts } from '../work/outbox/shared-receipts.ts';
import { ScheduleDriver } from '../work/schedules/driver.ts';
import { HomeSchedules } from '../work/schedules/home-schedules.ts';
import { confirmAlarm } from '../work/schedules/ringing.ts';
import { HomeStreams } from '../work/streams/home-streams.ts';
import { Deadlocks } from '../work/workflows/deadlocks/deadlocks.ts';
import type { FlowServices } from '../work/workflows/flow-services.ts';
import type { ReaderStore } from '../work/workflows/handles/delay-reader.ts';
import { HoldUps } from '../work/workflows/hold-ups.ts';
import { HomeWorkflows } from '../work/workflows/home-workflows.ts';
import { defineStandIn } from '../work/workflows/proxies/stand-in.ts';
import { StandInReconciler } from '../work/workflows/proxies/stand-in-reconciler.ts';
import type { RunStore } from '../work/workflows/run/tenure.ts';
import { ShardWork } from '../work/workflows/shard-work.ts';
import type { MemberParts } from './access/members.ts';
import { accessOver } from './access/mesh-access.ts';
import { channelFindings } from './health/channels.ts';
import { announceUnready } from './health/health.ts';
import type { PlatformReport } from './parts.ts';
import { type Assembly, drainAndStop, type MeshParts, messagingLimits, partOf } from './parts.ts';
import { agentsOver } from './wiring/agents.ts';
import { connectHomes } from './wiring/between-homes.ts';
import { watchHomes } from './wiring/homes.ts';
import { infrastructureOver, keepCapacityFresh } from './wiring/infrastructure.ts';
import { revealWhileNamed } from './wiring/ownership.ts';
import { sleepersOver } from './wiring/sleepers.ts';
import type { Directory } from './wiring/store.ts';
import { agentFactsIn, watchStuckWork } from './wiring/stuck-work.ts';
import { variablesOver } from './wiring/variables.ts';
import { noAgents } from './wiring/zone-only.ts';

/** Provides the parts that depend on where the mesh runs. The methods are called once, in the order listed here. */
export interface Platform<Custom> {
  readonly findings?: () => Finding[];
  readonly self: NodeId;
  readonly membership: Membership & {
    announce(changes: Partial<Pick<MemberInfo, 'capacity' | 'unready'>>): void;
    /** As in `MeshMembership`. */
    readonly missing?: number;
  };
  registry(parts: RegistryDependencies<Custom>): LocalRegistry<Custom>;
  stores(): SharedStores;
  /** Creates the documents with this node's disk and network, if it has them. */
  documents(parts: Omit<DocumentsParts, 'member'>): MeshDocuments;
  messaging(parts: LocalMessagingOptions): LocalMessaging;
  coordination(directory: Directory): PlatformCoordination;
  /** Resolves when this node has joined the mesh. All parts that handle remote messages exist before it is called. */
  join(): Promise<void>;
  /** The contents of the feeds when this node last ran. */
  readonly former: readonly FormerFeed[];
  /** Tells when this node has the latest saved states of agents. Undefined if no other node can have later ones. */
  readonly resumption?: Resumption | undefined;
  /** Where this node keeps the states of agents that are not in the feeds, and how it shares them. */
  readonly states: { readonly store: OwnStore; readonly peers: StatePeers | undefined };
  /** Starts persisting the feeds. Called once, after all parts have restored their state from `former`. */
  keep(namedValues: () => readonly NamedValue[]): void;
  /**
   * Resolves when all writes are on disk (if this node has one) and sent to peers. Rejects with `DATA_DIR_UNUSABLE`.
   * With `gathers`, frequent writes wait up to 100 ms and are sent in one batch.
   */
  settled(options?: { readonly gathers?: boolean }): Promise<void>;
  /** Undefined when there are no other nodes. */
  readonly replicationLag: (() => number) | undefined;
  readonly report: PlatformReport;
  /** Undefined when there are no other nodes. */
  readonly member?: MemberParts;
  /** Read after `join`. */
  readonly libp2p?: MeshParts<Custom>['libp2p'];
}

/** The shared entries, by store. */
export type SharedStores<Entries = SharedEntries> = Readonly<Record<'variables' | 'entries', Entries>>;

export interface PlatformCoordination extends CoordinationParts {
  /** The store of the root. */
  readonly store: Store;
  readonly groups: Groups;
  readonly registryNames: ExclusiveNames;
  /** Resolves when the validator here may confirm, as far as the archive is concerned. */
  readonly whenWriter?: () => Promise<void>;
  readonly stepDown?: MeshParts<unknown>['stepDown'];
}

export async function assemble<Custom>(
  assembly: Assembly<Custom>,
  platform: Platform<Custom>,
): Promise<MeshParts<Custom>> {
  const { options, clock, rng, lifecycle, telemetry } = assembly;
  const of = (part: string): Assembly<Custom> => partOf(assembly, part);
  const { self, membership, replicationLag, report } = platform;
  const hlc = new HybridClock(() => clock.wallNow());
  const registry = platform.registry({
    self,
    zone: options.zone,
    hlc,
    rng,
    schema: options.metadata,
    maxAgents: options.registry.maxAgentsPerNode,
    names: () => coordination.registryNames,
    pendingCalls: (agent) => messaging.pendingCalls(agent),
    onListenerError: of('registry').onError,
  });
  lifecycle.add('registry', () => registry.stop());
  // The parts below use only the common fields of agents, not the application's metadata.
  const agents = registry as unknown as LocalRegistry;
  const { entries, variables: ofVariables } = platform.stores();
  const settled: typeof platform.settled = (how) =>
    // A disk that ends with its container keeps only what the validator can still archive.
    options.archive?.takeOver === true
      ? platform.settled(how).then(() => coordination.whenWriter?.())
      : platform.settled(how);
  const receipts = new SharedReceipts({
    entries,
    former: platform.former,
    flush: () => {
      // The health checks report a full disk, and a store that is down.
      settled().catch(
        (error: unknown) =>
          isOneOf(error, 'DATA_DIR_UNUSABLE', 'ARCHIVE_UNAVAILABLE', 'STOPPED') ||
          of('outbox').onError(error, 'writing receipts'),
      );
    },
    onError: of('outbox').onError,
  });
  const policies = new Policies({
    clock: of('agents').clock,
    entries,
    groups: () => coordination.groups,
    onError: of('agents').onError,
  });
  screenBy(policies, { entries, registry: agents });
  const updateLog = new OrderedDocuments({ policies, clock: of('documents').clock, entries, homes: () => homes });
  const ofDocuments = of('documents');
  const documents = platform.documents({ ...ofDocuments, logger: ofDocuments.options.logger, entries, updateLog });
  // The documents stop after messaging, because running calls may still edit them.
  lifecycle.add('documents', () => documents.stop());
  const messaging: LocalMessaging = platform.messaging({
    self,
    registry: agents.forSenders,
    handlers: registry.handlers,
    clock: of('messaging').clock,
    rng,
    limits: messagingLimits(options.calls),
    telemetry,
    receipts,
    onError: of('messaging').onError,
    onThrown: stacksTo(of('messaging').options.logger),
  });
  lifecycle.add('messaging', () => drainAndStop(messaging, clock));
  const coordination: PlatformCoordination = platform.coordination({
    locate: (agent) => agents.lookup(agent),
    isListed: (home) => homes.listed().some(({ name }) => name === home),
    isLinked: (home) => homes.isLinked(home),
    sleepers: sleepersOver({ messaging, entries, homes: () => homes }, of('agents')),
  });
  lifecycle.add('coordination', () => coordination.stop());
  const links = new NodeLinks({ ...of('membership'), entries, policies, networking: platform.member }, platform.former);
  // Agents that stop may still need the other side.
  lifecycle.add('links', () => links.stop());
  const unlinking = new AbortController();
  lifecycle.add('calls across links', () => unlinking.abort(stopped()));
  const homes: KnownHomes = new KnownHomes({
    links,
    clock: of('agents').clock,
    groups: coordination.groups,
    isEdge: options.mode === 'hybrid',
    entries,
    registry: agents,
    policies,
    onError: of('agents').onError,
  });
  messaging.dispatcher.confirm = (agent, from) => confirmAlarm(homes, agent, from);
  messaging.dispatcher.waiting = assembly.load && new WaitingCalls(assembly.load, messaging.dispatcher.clock);
  await documents.start();
  await platform.join();
  lifecycle.add('sealed bids', revealWhileNamed(policies, coordination.store));
  policies.start(platform.former);
  lifecycle.add('homes', () => homes.stop());
  lifecycle.add('policies of kinds', () => policies.stop());
  updateLog.onJoined();
  lifecycle.add('durable documents', () => documents.drain());
  await documents.review();

  const mirror = await mirrorOfSite(assembly, links, homes, entries);
  const variables = variablesOver(of('variables'), {
    mirror: mirror?.variables(),
    self,
    entries: ofVariables,
    hlc,
    registry: agents as Registry<unknown>,
    messaging,
    coordination: coordination.coordination,
    former: platform.former,
  });
  lifecycle.add('variables', () => variables.stop());
  serveMirrorsAtHub(assembly, { links, root: homes.root, entries: ofVariables, variables: variables.variables });
  const infrastructure = infrastructureOver(of('infrastructure'), {
    entries,
    registry: agents.forSenders,
    membership,
    messaging,
    variables: variables.variables,
    client: coordination.store.client,
    workflows: () => workflows,
    kinds: (): SleepingKinds | undefined => ('sleepingKinds' in supervised ? supervised.sleepingKinds : undefined),
    quotas: coordination.quotas,
    replicationLag,
  });
  lifecycle.add('infrastructure', () => infrastructure.stop());
  keepCapacityFresh(of('capacity'), membership);
  announceUnready(assembly.events, (unready) => membership.announce({ unready }));
  const streams = streamsOver(of('coordination'), homes);
  const deadlocks = new Deadlocks(homes, { registry: agents, messaging });
  const rounds = new HomeRounds(homes);
  const services: FlowServices = {
    holdUps: new HoldUps(homes.root.store.clock),
    homes,
    links,
    deadlocks,
    workflows: () => workflows,
    observe: variables.observe,
    find: (...search) => supervised.find(...search),
  };
  const runStoreOf = ({ store }: Home): RunStore & ReaderStore => ({
    ...store,
    agents: agentFactsIn(entries, store.home),
    services,
    restsWhenIdle: options.mode === 'hybrid',
    deadlocks,
    storeOfRun: async (id, within) => runStoreOf(await homes.find(id, within)),
  });
  const workflows: HomeWorkflows = new HomeWorkflows(homes, runStoreOf, (text) =>
    of('coordination').options.logger.warn(text),
  );
  const standIns = new StandInReconciler(homes, workflows);
  lifecycle.add('stand-ins', () => standIns.stop());
  // Any node may have to end the stand-in of a home that is gone.
  if (options.mode !== 'local' && options.replicate !== 'zone')
    homes.whenUsed(() => {
      defineStandIn(homes, workflows);
      standIns.start();
    });
  const warn = warnOnce(of('coordination').options.logger);
  const warnOfAgents = warnOnce(of('agents').options.logger);
  const supervised =
    options.replicate === 'zone'
      ? noAgents()
      : agentsOver(of('agents'), {
          hlc,
          policies,
          homes,
          messaging,
          membership,
          infrastructure,
          alarms: alarmsOver(homes, (agent) => messaging.dispatcher.has(agent), warn),
          warn: warnOfAgents,
          streams,
          documents: updateLog.resources,
          deadlocks,
          workflows,
          entries,
          registry: agents,
          settled,
          former: () => platform.former,
          resumption: platform.resumption ?? noResumption,
          ...platform.states,
          client: coordination.store.client,
          records: new HomeRecords(homes),
          suspects: coordination.store.suspects,
          status: () => coordination.coordination.status(),
        });
  const hosts = 'hosts' in supervised ? supervised.hosts : undefined;
  const definitions = checkCallers({ hosts, policies, registry: agents, membership, messaging, warn: warnOfAgents });
  if (options.replicate === 'zone') {
    messaging.sendQueues.waker = new RelayedWaker({
      clock: of('agents').clock,
      membership,
      registry: agents,
      messaging,
      policies,
    });
  }
  const outboxParts: OutboxParts = {
    coordination: coordination.coordination,
    store: coordination.store,
    registry: agents.forSenders,
    messaging,
    maxMessageBytes: messaging.limits.maxMessageBytes,
    entries,
    former: platform.former,
    settled,
    onUndelivered: (lost) => assembly.events.emit('undelivered', lost),
  };
  const outbox = new MeshOutbox(outboxParts);
  platform.keep(() => supervised.namedValues());
  // Stopped before messaging, so that agents can move to other nodes while calls still work.
  lifecycle.add('agents', () => supervised.close());
  const shardWork = new ShardWork({ homes, entries, worker: workflows.root.worker, storeOf: runStoreOf });
  lifecycle.add('tasks and workflows', async () => {
    await Promise.all([coordination.drain(), workflows.stop(), shardWork.stop()]);
  });
  const channels = connectHomes(of('coordination'), { homes, groups: coordination.groups, membership, links, hosts });
  const scheduleDrivers = fireSchedules(of('coordination'), homes, messaging, entries);
  const homeDirectory = watchHomes(of('coordination'), {
    homes,
    links,
    groups: coordination.groups,
    entries,
    hosts,
    runStoreOf,
    channels,
    alarmsFailing: () => scheduleDrivers[1]?.failingAlarms,
  });
  const stuckWork = watchStuckWork(of('coordination'), {
    store: runStoreOf(homes.root),
    entries,
    status: () => coordination.coordination.status(),
  });
  lifecycle.add('outbox', () => outbox.stop());
  // The outbox may hold items left by an earlier process.
  if (options.mode === 'hybrid' || outbox.isContinued) outbox.start();
  if (options.mode === 'hybrid') {
    const left = new OrphanedOutboxes({
      ...outboxParts,
      make: (owner) => new MeshOutbox({ ...outboxParts, owner, former: [], across: () => outbox.links }),
    });
    outbox.others = () => left.all();
    lifecycle.add('outboxes of others', () => left.stop());
  }
  // Their agents still run, so calls that have arrived are stored.
  lifecycle.add('waiting calls', () => messaging.dispatcher.waiting?.releaseAll());
  const stopping = new AbortController();
  lifecycle.add('access', () => stopping.abort(stopped()));
  const subjects = { agents: supervised, workflows, streams, documents, warn };
  const ownAccess = accessOver({
    ...of('coordination'),
    self,
    mesh: options.mesh,
    homes,
    links,
    stopping: stopping.signal,
    mirrorAccess: options.mirrorAccess === true,
    member: platform.member,
    definitions,
    policies,
    subjects,
    signAsNode: (bytes) => coordination.store.sign(bytes),
  });
  const forLinks = { ...of('agents'), ...subjects, links, homes, messaging, definitions, stopping: unlinking.signal };
  const access =
    'hosts' in supervised
      ? callAcrossLinks({
          outbox,
          rounds,
          ...forLinks,
          registry: agents,
          agents: supervised,
          access: ownAccess,
        })
      : ownAccess;
  const channelStatuses = () => [...channels.values()].flatMap(({ statuses }) => statuses);
  await links.start({ homes, definitions, channels: channelStatuses });
  return {
    ...report,
    traffic: () => links.addTraffic(report.traffic()),
    links,
    access,
    id: self,
    libp2p: platform.libp2p,
    stepDown: coordination.stepDown,
    registry,
    messaging,
    membership,
    coordination: mirror?.behind(coordination.coordination) ?? coordination.coordination,
    lookAtStorage: coordination.lookAtStorage,
    homes: homeDirectory,
    agents: supervised,
    agentsStuck: () => supervised.stuck(),
    alarmsFailing: () => scheduleDrivers[0]?.failingAlarms,
    stuckWork: () => [
      ...(platform.findings?.() ?? []),
      ...stuckWork.findings(),
      ...hostsFindings(policies, entries),
      ...homesFindings(homes),
      ...channelFindings(channels.get(homes.root.name)?.statuses ?? []),
      ...links.findings(),
      ...(mirror?.findings() ?? unmirroredFindings(links)),
      ...standIns.findings(),
      ...services.holdUps.findings(),
    ],
    channels: channelStatuses,
    agentsHeld: () => platform.resumption?.warning,
    workflows,
    rounds,
    schedules: new HomeSchedules(homes, warn),
    streams,
    outbox,
    documents,
    variables: variables.variables,
    infrastructure,
    refused: () => ({ ...report.refused(), 'infrastructure: malformed entry': entries.malformed }),
  };
}

function streamsOver<Custom>({ options, lifecycle }: Assembly<Custom>, homes: Homes): HomeStreams {
  // A single process commits at once, so items can share a command only by waiting for the end of the turn.
  const defer = (run: () => void): void => void (options.mode === 'local' ? setImmediate(run) : queueMicrotask(run));
  const streams = new HomeStreams(homes, defer);
  lifecycle.add('streams', () => streams.stop());
  return streams;
}

/** Returns a driver for each home that this node may validate, the root's first. */
function fireSchedules<Custom>(
  { options, lifecycle }: Assembly<Custom>,
  homes: Homes,
  messaging: LocalMessaging,
  entries: SharedEntries,
): ScheduleDriver[] {
  return servedBy(homes).map((home) => {
    const { store, coordination } = home;
    const status = () => coordination.status();
    const driver = new ScheduleDriver({ store, coordination, messaging, status, logger: options.logger });
    lifecycle.add('schedules', () => driver.stop());
    const start = (): void => {
      onDeploy(entries, (kind) => driver.onDeploy((agent) => mayBeOfKind(entries, agent, kind)));
      home.onRoleChange?.(() => driver.update());
      driver.update();
    };
    if (home === homes.root) start();
    else homes.whenUsed(start);
    return driver;
  });
}
