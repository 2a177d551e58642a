/**
 * The platform of a cluster member: signed feeds, replicated over the host's network.
 * A stopping node first ends its calls, then announces that it is leaving, and then closes its connections.
 */

import type { MeshResumption } from '../../agents/supervised/resumption/resumption.ts';
import { OwnStore } from '../../agents/supervised/saves/own-store.ts';
import { maxStatesInMemory, StatePeers, statesCap } from '../../agents/supervised/saves/peers.ts';
import { isSuperseded } from '../../agents/supervised/specs/superseded.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import { duration } from '../../base/reporting/figures.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import { refuseZoneOnly } from '../../migrate/zone-only.ts';
import { reach } from '../../p2p/channels/outbound-channel.ts';
import { misbehaviourBanMs, Reputation } from '../../p2p/limits/reputation.ts';
import type { Network } from '../../p2p/network.ts';
import { DocumentStore } from '../../protocols/documents/copies/document-store.ts';
import { MeshDocuments } from '../../protocols/documents/mesh-documents.ts';
import type { DocumentsParts } from '../../protocols/documents/parts.ts';
import { answerCheckups } from '../../protocols/membership/checkup.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import { ClusterMessaging } from '../../protocols/messaging/cluster.ts';
import type { LocalMessagingOptions } from '../../protocols/messaging/local.ts';
import { ClusterRegistry } from '../../protocols/registry/cluster-registry.ts';
import type { RegistryDependencies } from '../../protocols/registry/local-registry.ts';
import type { NamedValue } from '../../protocols/replication/feed-journal.ts';
import { Replication } from '../../protocols/replication/replication.ts';
import { FeedEntries } from '../../protocols/sharing/feed-entries.ts';
import { MemoryChunkStore } from '../../storage/chunk-store.ts';
import type { DiskRoom } from '../../storage/disk-room.ts';
import type { MemberParts } from '../access/members.ts';
import { Gatekeeper } from '../gatekeeper/gatekeeper.ts';
import { IsolationMonitor } from '../health/isolation-monitor.ts';
import { feedStatus, peerStatus, RefusalCounts } from '../health/status.ts';
import type { Host } from '../host.ts';
import { type Assembly, type PlatformReport, partOf } from '../parts.ts';
import type { Platform, SharedStores } from '../platform.ts';
import { isRootless } from '../rootless.ts';
import { openFeeds, registryHeads } from '../wiring/feeds.ts';
import { watchForLaterEpoch } from '../wiring/later-epoch.ts';
import { makeMembership } from '../wiring/membership.ts';
import type { Directory } from '../wiring/store.ts';
import { type ClusterCoordination, clusterCoordination } from './coordination.ts';
import { Departures } from './departures.ts';
import { join, logRefusals, untilJoinedOrAlone } from './joining.ts';
import { resumptionOver } from './resumption.ts';
import { feedsOfSite } from './site-feeds.ts';

export class ClusterPlatform<Custom> implements Platform<Custom> {
  readonly self: NodeId;
  readonly membership: MeshMembership;
  readonly states: { readonly store: OwnStore; readonly peers: StatePeers };
  readonly findings: () => Finding[];
  readonly #assembly: Assembly<Custom>;
  readonly #host: Host;
  readonly #refusals: RefusalCounts;
  readonly #reputation: Reputation;
  readonly #store: FeedStore;
  readonly #replication: Replication;
  readonly #gatekeeper: Gatekeeper;
  readonly #departures: Departures;
  readonly #isolation: IsolationMonitor;
  /** Resolves when this node has joined, or has found that it is alone. */
  #joined = Promise.resolve();
  // Created later, by the methods of the same names.
  #registry!: ClusterRegistry<Custom>;
  resumption!: MeshResumption;
  #stores!: SharedStores<FeedEntries>;
  #documents!: MeshDocuments;
  #messaging!: ClusterMessaging;
  #coordination!: ClusterCoordination;

  constructor(assembly: Assembly<Custom>, host: Host) {
    const { options, clock, rng, lifecycle } = assembly;
    const { network } = host;
    this.#assembly = assembly;
    this.#host = host;
    this.self = host.identity.id;
    // A site that was a member keeps nothing of the nodes outside it.
    if (isRootless(options)) host.journal?.keepOnly(feedsOfSite(host.journal.former, options.zone, this.self));
    this.#reputation = new Reputation(clock);
    this.#refusals = new RefusalCounts(clock);
    const store = new OwnStore(
      partOf(assembly, 'agents').clock,
      host.openStates ?? (async () => new MemoryChunkStore()),
    );
    lifecycle.add('saved states on disk', () => store.close());
    // Closed late, after the feeds have recorded that this node is leaving.
    lifecycle.add('feeds on disk', () => host.journal?.close());
    lifecycle.add('network', () => network.stop());
    network.on('refused', ({ peer, reason, violation, from }) => {
      if (violation === true && peer !== undefined) this.#misbehaved(peer, reason);
      else this.#refused(peer, reason, from);
    });
    const ofReplication = partOf(assembly, 'replication');
    this.#store = openFeeds(assembly, host, {
      refusals: this.#refusals,
      makeRoom: () => this.#departures.makeRoom(),
      isExcluded: (author) => this.#gatekeeper.excluded.has(author),
    });
    this.findings = watchForLaterEpoch(assembly, host, this.#store);
    const ofMembership = partOf(assembly, 'membership');
    this.#gatekeeper = new Gatekeeper({
      ...ofMembership,
      network,
      group: () => this.#coordination?.ordering.latestGroup,
      askForGroup: (nodes) => this.#coordination.ordering.askForGroup(nodes),
      feeds: this.#store,
      file: host.gatekeeperFile,
    });
    lifecycle.add('gatekeeper', () => this.#gatekeeper.stop());
    this.#replication = new Replication({
      meshName: options.mesh,
      store: this.#store,
      network,
      clock: ofReplication.clock,
      rng,
      log: (level, message, data) => ofReplication.options.logger[level](message, data),
    });
    lifecycle.add('replication', () => this.#replication.stop());
    const membership = makeMembership(ofMembership, {
      store: this.#store,
      network,
      former: this.former,
      peersFile: host.peersFile,
      isExcluded: (peer) => this.#gatekeeper.excluded.has(peer),
      replication: this.#replication,
      neededPeers: () => [
        ...this.#coordination.orderings().flatMap((ordering) => ordering.neededPeers()),
        ...this.states.peers.peers(),
      ],
      busyPeers: () => [...this.#messaging.busyPeers(), ...this.#documents.peers()],
      onMisbehaviour: (peer, reason) => this.#misbehaved(peer, reason),
    });
    this.membership = membership;
    this.states = { store, peers: this.#shareStates(store) };
    const { logger } = ofMembership.options;
    const { onError } = ofMembership;
    refuseZoneOnly({ network, membership, feeds: this.#store, replication: this.#replication, logger, onError });
    if (options.listen.length > 0) answerCheckups({ network, clock, membership });
    lifecycle.add('membership', async () => {
      await membership.leave();
      membership.stop();
      await membership.saved;
    });
    this.#departures = new Departures(membership, clock, this.#store);
    lifecycle.add('departures', () => this.#departures.stop());
    this.#isolation = new IsolationMonitor(membership, {
      meshName: options.mesh,
      clock,
      logger,
      bootstrap: () => membership.diagnostics().bootstrap,
    });
    lifecycle.add('isolation', () => this.#isolation.stop());
  }

  #shareStates(store: OwnStore): StatePeers {
    const { clock, lifecycle, onError } = partOf(this.#assembly, 'agents');
    const { network, openStates } = this.#host;
    const peers = new StatePeers({
      network,
      clock,
      store,
      maxStoreBytes: openStates === undefined ? maxStatesInMemory : statesCap.most,
      ensureConnected: (peer, signal) => this.membership.ensureConnected(peer, signal),
      onError,
    });
    lifecycle.add('saved states of peers', () => peers.stop());
    return peers;
  }

  registry(parts: RegistryDependencies<Custom>): ClusterRegistry<Custom> {
    const { options, clock: ownClock } = partOf(this.#assembly, 'registry');
    this.#registry = new ClusterRegistry<Custom>({
      ...parts,
      clock: ownClock,
      feeds: this.#store,
      membership: this.membership,
      flush: () => this.#replication.flush(),
      seek: (target) => this.#messaging.seek?.(target),
      onPremature: (node, claimedAt) => {
        const apart = duration(claimedAt - this.#assembly.clock.wallNow());
        const name = this.membership.nameOf(node);
        options.logger.warn(
          `The clock here is at least ${apart} behind that of ${name}. Agents that have registered there cannot be called from here until it has caught up. Set the clock that is wrong.`,
          { node },
        );
      },
    });
    return this.#registry;
  }

  fills(): Fill[] {
    return [...this.#store.fills(), this.states.peers.fill];
  }

  stores(): SharedStores<FeedEntries> {
    const { clock, lifecycle, onError } = this.#assembly;
    const parts = { feeds: this.#store, membership: this.membership, clock, onError };
    const variables = new FeedEntries({ ...parts, store: 'variables' });
    const entries = new FeedEntries({ ...parts, store: 'entries' });
    this.#stores = { variables, entries };
    this.resumption = resumptionOver(partOf(this.#assembly, 'agents'), this.#host, {
      former: this.former,
      entries,
      membership: this.membership,
      exchanged: (peer) => this.#replication.exchanged(peer),
      coordination: () => this.#coordination,
    });
    lifecycle.add('shared entries', () => {
      entries.stop();
      variables.stop();
    });
    return this.#stores;
  }

  documents(parts: Omit<DocumentsParts, 'member'>): MeshDocuments {
    const { network, openDocuments } = this.#host;
    const ensureConnected = this.membership.ensureConnected.bind(this.membership);
    const member: DocumentsParts['member'] = {
      network,
      store: new DocumentStore({
        open: openDocuments,
        clock: partOf(this.#assembly, 'documents').clock,
        log: (level, message, data) => parts.logger[level](message, data),
        onError: (error) => parts.onError(error, 'documents'),
      }),
      open: (peer, protocol, signal) => reach({ peer, protocol, network, ensureConnected }, signal),
      joined: () => this.#joined,
      onMisbehaviour: (peer, reason) => this.#misbehaved(peer, `documents: ${reason}`),
    };
    this.#documents = new MeshDocuments({ ...parts, member });
    return this.#documents;
  }

  messaging(parts: LocalMessagingOptions): ClusterMessaging {
    this.#messaging = new ClusterMessaging({
      ...parts,
      network: this.#host.network,
      membership: this.membership,
      ensureConnected: (peer, signal) => this.membership.ensureConnected(peer, signal),
      heads: registryHeads(this.#store, this.#replication, this.#registry),
      onMisbehaviour: (peer, reason) => this.#misbehaved(peer, `messaging: ${reason}`),
    });
    return this.#messaging;
  }

  coordination(directory: Directory): ClusterCoordination {
    this.#coordination = clusterCoordination(partOf(this.#assembly, 'coordination'), this.#host, {
      membership: this.membership,
      epochOf: (node) => this.#store.head(node, 'members')?.epoch,
      directory,
      entries: this.#stores.entries,
      onMisbehaviour: (peer, reason) => this.#misbehaved(peer, reason),
      onKnown: () => {
        this.#registry.verifyPending();
        this.#gatekeeper.onGroup();
      },
    });
    return this.#coordination;
  }

  async join(): Promise<void> {
    const { network } = this.#host;
    this.resumption.readBeside((await this.#assembly.stoppedBeside?.()) ?? []);
    await network.start();
    await this.#assembly.onListening?.(network.addresses());
    this.#replication.start();
    this.membership.start();
    await join(this.#assembly, this.membership);
    this.#awaitAgents();
    logRefusals(this.#assembly, this.membership);
    await untilAborted(this.#coordination.start(), this.#assembly.options.signal);
  }

  /** Delays messages to unknown agents until this node has joined or failed to. A hybrid node starts before that. */
  #awaitAgents(): void {
    const messaging = this.#messaging;
    const joined = untilJoinedOrAlone(this.#assembly, this.membership).then(() => {
      messaging.seek = undefined;
    });
    this.#joined = joined;
    messaging.seek = (target) => {
      const isKnown = this.#registry.resolve(target, { strategy: 'random' }) !== undefined;
      return isKnown ? undefined : joined;
    };
  }

  get member(): MemberParts & Pick<Host, 'partials'> {
    const { store, coordination } = this.#coordination;
    const { network, partials } = this.#host;
    return {
      gatekeeper: this.#gatekeeper,
      network,
      membership: this.membership,
      validators: coordination.validators,
      store,
      partials,
    };
  }

  get libp2p(): Network['libp2p'] {
    return this.#host.network.libp2p;
  }

  get former(): readonly FormerFeed[] {
    return this.#host.journal?.former.filter(({ author }) => !this.#gatekeeper.excluded.has(author)) ?? [];
  }

  keep(namedValues: () => readonly NamedValue[]): void {
    this.#replication.flushNow();
    const { journal } = this.#host;
    const { entries } = this.#stores;
    if (journal === undefined) return;
    journal.namedValues = () => {
      this.#replication.flushNow('entries');
      return namedValues();
    };
    entries.onNodes(() => journal.eraseLater());
    journal.start(this.#store, () => this.states.store.flush(), {
      isLive: (author) => entries.livenessOf(author) === 'live',
      isSuperseded: (feed) => {
        this.#replication.flushNow('entries');
        // Unsigned writes would not reach the file.
        return (
          !this.#store.isDirty('entries') &&
          isSuperseded(feed, (key) => [...entries.of(key)].filter(([node]) => entries.livenessOf(node) === 'live'))
        );
      },
    });
  }

  async settled({ gathers = false }: { readonly gathers?: boolean } = {}): Promise<void> {
    // Unsigned writes are not in the journal yet.
    if (gathers) await this.#replication.settled();
    await Promise.all([this.#replication.flush(), this.#host.journal?.synced()]);
  }

  readonly replicationLag = (): number => this.#replication.lag().differingPeers;

  get report(): PlatformReport {
    const { network } = this.#host;
    const { membership } = this;
    return {
      dataDir: this.#assembly.options.dataDir,
      addresses: () => network.addresses(),
      peers: () => network.peers().map((peer) => peerStatus(peer, membership.get(peer))),
      feeds: () => feedStatus(this.#store),
      lag: () => ({ eventLoopMs: membership.diagnostics().lagMs, feedsBehind: this.replicationLag() }),
      traffic: () => ({ ...network.counters }),
      joinFailures: () =>
        membership.diagnostics().bootstrap.flatMap(({ address, error }) => {
          const isFailure = error !== undefined && error.data['self'] !== true;
          return isFailure ? [{ address, code: error.code, message: error.message }] : [];
        }),
      refused: () => this.#allRefused(),
      lastRefused: () => this.#refusals.last(),
      pendingCalls: () => this.#messaging.status().pending,
      isolation: () => this.#isolation.warning,
      lookAtDisk: this.#host.lookAtDisk && (() => this.#lookAtDisk()),
    };
  }

  /** Checks the disk. Includes the journal's failure, because a quota shows only on a write. */
  async #lookAtDisk(): Promise<DiskRoom> {
    const { journal, lookAtDisk } = this.#host;
    const room = (await lookAtDisk?.()) ?? { freeBytes: Number.POSITIVE_INFINITY };
    const problem = room.problem ?? journal?.failure?.message;
    return problem === undefined ? room : { ...room, problem };
  }

  #allRefused(): Readonly<Record<string, number>> {
    const { counters } = this.#replication;
    return {
      ...this.#refusals.all(),
      ...Object.fromEntries([...this.#store.counters].filter(([outcome]) => !ordinaryOutcomes.has(outcome))),
      ...Object.fromEntries(this.#coordination.orderings().flatMap(({ refused }) => [...refused])),
      'registry: malformed entry': this.#registry.refused.malformed,
      'registry: too many changes, looked at later': this.#registry.deferred,
      'variables: too many changes, looked at later': this.#stores.variables.deferred,
      'infrastructure: too many changes, looked at later': this.#stores.entries.deferred,
      'replication: violation': counters.violations,
      'replication: too many exchanges': counters.exchangesRefused,
    };
  }

  #refused(peer: NodeId | undefined, reason: string, from?: string): void {
    this.#refusals.add(reason, from);
    this.#assembly.events.emit('refused', { peer, reason });
  }

  #misbehaved(peer: NodeId, reason: string): void {
    this.#refused(peer, reason);
    if (this.#reputation.rejected(peer)) this.#host.network.ban(peer, misbehaviourBanMs, reason);
  }
}

/** The normal outcomes of honest envelopes. Every other outcome that the feeds count is a refusal. */
const ordinaryOutcomes: ReadonlySet<string> = new Set(['applied', 'duplicate', 'stale', 'gap']);
