/** Connects one group of validators to the rest of a node. A member follows the root, and the group of its home. */

import { reportUnless } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import { within } from '../../base/runtime/waiting.ts';
import { declareFormats } from '../../migrate/declaration.ts';
import { validatorsBehind } from '../../migrate/format-machine.ts';
import { loadMachine } from '../../migrate/load.ts';
import { wouldDiverge } from '../../migrate/machine.ts';
import { reportLocations } from '../../protocols/coordination/primitives/barrier/location-reporter.ts';
import { NetworkZoneLink } from '../../protocols/coordination/primitives/barrier/network-zone-link.ts';
import { RegistryNames } from '../../protocols/coordination/primitives/names/registry-names.ts';
import type { AnyStateMachine } from '../../protocols/coordination/primitives/state-machines/state-machines.ts';
import { type CoordinationParts, coordinationOver } from '../../protocols/coordination/primitives.ts';
import type { Member, Membership } from '../../protocols/membership/membership.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import type { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { maxFaulty } from '../../protocols/pbft/group.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { verifyCertificate } from '../../protocols/store/certificates/verify.ts';
import type { GroupEntries } from '../../protocols/store/group/announcements.ts';
import { Candidacies } from '../../protocols/store/group/candidacies.ts';
import { type GroupDefinition, originOf } from '../../protocols/store/group/definition.ts';
import { Departure } from '../../protocols/store/group/departure.ts';
import { Equivocators } from '../../protocols/store/group/equivocators.ts';
import type { GroupMemory } from '../../protocols/store/group/finder.ts';
import type { FoundingRole } from '../../protocols/store/group/founding-driver.ts';
import type { GroupNetwork, GroupNetworks } from '../../protocols/store/group/group-networks.ts';
import { GroupOrdering } from '../../protocols/store/group/group-ordering.ts';
import { GroupValidators } from '../../protocols/store/group/group-validators.ts';
import { reportLostNodes, reportLostProcess } from '../../protocols/store/group/lost-nodes.ts';
import type { GroupEvent } from '../../protocols/store/group/ordering-parts.ts';
import {
  Reconfiguration,
  type ReconfigurationParts,
  validatorRole,
} from '../../protocols/store/group/reconfiguration.ts';
import { fewest } from '../../protocols/store/group/seats.ts';
import { requireReach, statusOf } from '../../protocols/store/group/status.ts';
import { isFullDisk } from '../../protocols/store/group/validator-lifecycle.ts';
import { declareQuota } from '../../protocols/store/quota/quota-declaration.ts';
import type { Store } from '../../protocols/store/store.ts';
import type { Home } from '../../work/homes/homes.ts';
import { noDirectory, type ValidatorFiles } from '../files/validator-files.ts';
import { type ArchiveWatch, watchArchive } from '../health/archive.ts';
import { usageLogger } from '../health/storage.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import { createMachine, createReducers } from '../reducers.ts';
import type { ResolvedOptions } from '../resolved-options.ts';
import { type Directory, stateMachines, storeFor, verifyWith, watchDeclaration } from '../wiring/store.ts';
import { formerGroupsIn } from './former-groups.ts';
import { lastingSplitMs, reportEquivocation, reportGroupEvent, reportLastingSplit } from './group-events.ts';
import { GroupTenure } from './group-tenure.ts';

export interface ClusterCoordinationParts {
  readonly membership: Membership & Pick<MeshMembership, 'ensureConnected' | 'whenJoined' | 'diagnostics'>;
  /** Returns the epoch of a node's latest known process. */
  readonly epochOf: (node: NodeId) => number | undefined;
  readonly directory: Directory;
  readonly entries: SharedEntries;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  /** Called when this node learns the group, or the validators of another epoch. */
  readonly onKnown: () => void;
}

/** What all groups of one node share. */
export interface CommonParts extends ClusterCoordinationParts {
  readonly networks: GroupNetworks;
  readonly verifier: SignatureVerifier;
}

/** The settings specific to one group of validators. */
export interface GroupParts extends Omit<CommonParts, 'entries'> {
  /** The group's name, which is included in everything that its validators sign. */
  readonly name: string;
  /** The name of its home, unless it is the group of the whole mesh. */
  readonly home?: string;
  readonly files: ValidatorFiles;
  readonly entries: GroupEntries;
  readonly network: GroupNetwork;
  readonly founding?: FoundingRole | undefined;
  /** The group of this node's home, if it has one. */
  readonly ofZone?: GroupOrdering | undefined;
  /** Whether this node also works without the group. Commands then fail fast if too few validators are reachable. */
  readonly isOptional?: boolean;
}

/** This node's client for a group of validators, and its validator if it is a member of the group. */
export class FollowedGroup<Custom> {
  readonly ordering: GroupOrdering;
  readonly primitives: CoordinationParts;
  readonly departure: Departure;
  readonly tenure: GroupTenure;
  readonly home: Home;
  readonly registryNames: RegistryNames;
  readonly #assembly: Assembly<Custom>;
  readonly #host: Host;
  readonly #parts: GroupParts;
  readonly #machines: readonly AnyStateMachine[];
  readonly #startedAt: number;
  /** For each group, whether its log existed at the first look. Its date cannot tell, because boot times repeat. */
  readonly #hadLog = new Map<string, boolean>();
  readonly #store: Store;
  readonly #reconfiguration: Reconfiguration;
  readonly #archiveWatch: ArchiveWatch;
  readonly #equivocators: Equivocators;
  readonly #stopping = new AbortController();
  readonly #roleListeners: (() => void)[] = [];
  #stopWitnessing: (() => void) | undefined;
  #splitTimer: Timer | undefined;
  #origin: string | undefined;
  #declaring: AbortController | undefined;

  /** Must be called before the network starts. */
  constructor(assembly: Assembly<Custom>, host: Host, parts: GroupParts) {
    const { options, clock, onError } = assembly;
    const { membership, epochOf, directory, entries, verifier, isOptional = false } = parts;
    this.#assembly = assembly;
    this.#host = host;
    this.#parts = parts;
    this.#machines = stateMachines(assembly);
    this.#startedAt = Math.floor(clock.wallNow());
    const readsFormer = (options.link !== undefined && parts.home !== undefined) || 'writeExport' in parts.files;
    const formerGroups = readsFormer ? this.#makeFormerGroups() : undefined;
    const ordering = this.#makeOrdering(formerGroups?.memory ?? parts.files.memory);
    this.ordering = ordering;
    this.#equivocators = new Equivocators({
      entries,
      ordering,
      verify: (claim) => verifier.verify(claim),
      onProven: (conviction) => reportEquivocation(assembly, conviction, this.#nameOf),
      onError,
    });
    const checkReach = (): void => {
      this.tenure.requireNotReplaced();
      if (isOptional) requireReach(ordering, membership, host.network);
    };
    this.#store = storeFor(assembly, ordering, host, this.#nameOf, directory, {
      home: parts.home,
      checkReach,
      group: ordering,
    });
    this.tenure = new GroupTenure(assembly as Assembly<unknown>, ordering, this.#store);
    this.#archiveWatch = watchArchive({
      self: host.identity.id,
      url: options.archive?.url,
      clock,
      entries,
      isOptional,
      own: () => (this.#isValidator ? ordering.validator?.archive?.status() : undefined),
      present: () => ordering.present,
    });
    this.primitives = this.#makePrimitives();
    // Pass membership's failure detection to the replica, so that it replaces a failed primary sooner.
    membership.on('change', ({ member }) => {
      if (member.state === 'left') ordering.validator?.replica.suspect(member.id);
      else if (member.state === 'unreachable') ordering.validator?.replica.suspectIfSilent(member.id);
    });
    reportLostNodes({ membership, store: this.#store, isValidator: () => this.#isValidator, epochOf });
    const seats = this.#seatParts();
    this.#reconfiguration = new Reconfiguration(seats);
    this.departure = new Departure(seats, this.#reconfiguration);
    this.registryNames = new RegistryNames(this.primitives.names, () => {
      const { definition, group } = ordering;
      return definition && group && { id: definition.id, groupAt: (epoch) => ordering.lookUp(epoch) };
    });
    this.home = {
      name: this.#store.home,
      store: this.#store,
      coordination: this.primitives.coordination,
      onRoleChange: (listener) => void this.#roleListeners.push(listener),
      formerGroups,
    };
  }

  /** Must be called after the node has joined the mesh. */
  async start(): Promise<void> {
    const onReported = await this.#parts.files.unreportedRestore?.();
    // Neither a peer nor the program may take a lock before the reducers know of a restore.
    this.ordering.ignoresPeers = onReported !== undefined;
    await this.ordering.start();
    this.#reconfiguration.start(await this.#hasValidatedBefore());
    if (onReported === undefined) return;
    const { clock, timeoutMs, onError } = this.#store;
    const telling = this.#tellOfRestore().then(onReported);
    // A node whose group cannot write has to start all the same, and say why.
    await within(clock, timeoutMs, telling.catch(reportUnless(onError, 'reporting a restore', 'STOPPED')));
    this.ordering.ignoresPeers = false;
  }

  /** A lone validator keeps its group in a restore, so its reducers learn of that from a command. */
  async #tellOfRestore(): Promise<void> {
    const { client } = this.#store;
    const { signal } = this.#stopping;
    const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
    const answer = await client.repeat({ kind: 'restored' }, persistence);
    if (!answer.ok)
      this.#assembly.options.logger.warn(
        'This restored validator is no longer alone, so it cannot hold locks back. Stop the processes that have held one since before the restore.',
      );
  }

  async stop(): Promise<void> {
    this.#reconfiguration.stop();
    this.#archiveWatch.stop();
    this.#equivocators.stop();
    this.#declaring?.abort();
    this.#stopping.abort(new QuorateError('STOPPED', 'This mesh has stopped.'));
    await this.primitives.stop();
    await this.departure.end();
    await this.tenure.stop();
    this.#splitTimer?.cancel();
  }

  readonly #nameOf = (node: string): string => this.#parts.membership.nameOf(node);

  readonly #ensureConnected = (peer: NodeId, signal?: AbortSignal): Promise<void> =>
    this.#parts.membership.ensureConnected(peer, signal);

  get #isValidator(): boolean {
    return this.ordering.group?.validators.includes(this.#host.identity.id) === true;
  }

  get #mayBePromoted(): boolean {
    const { roles, coordination } = this.#assembly.options;
    return roles.includes(validatorRole) && (coordination.promoteUpTo ?? 0) > 0;
  }

  #seatParts(): ReconfigurationParts {
    const { options, clock, onError } = this.#assembly;
    const { membership, entries, home } = this.#parts;
    const { identity, network } = this.#host;
    // The list names the hosts of the mesh, not those of a home.
    const listedHosts = home === undefined ? hostsInList(options) : 0;
    const isListed = listedHosts === undefined ? undefined : listedHosts > 1;
    const { promoteUpTo: upTo = 0, keepAtLeast } = options.coordination;
    // The option is for all groups of this node, and one of them may have room for fewer seats.
    const kept = upTo < fewest ? 1 : keepAtLeast && Math.min(keepAtLeast, upTo);
    return {
      ordering: this.ordering,
      membership,
      candidacies: new Candidacies(entries, identity.id, isListed, kept),
      clock,
      upTo,
      asked: founders(options, identity.id) ?? { validators: [], f: options.coordination.f ?? 0 },
      home,
      listedHosts: listedHosts ?? 0,
      isCandidate: options.roles.includes(validatorRole),
      isConnected: (peer) => network.isConnected(peer),
      ensureConnected: this.#ensureConnected,
      onError,
    };
  }

  #makeFormerGroups(): ReturnType<typeof formerGroupsIn> {
    const { files, verifier } = this.#parts;
    return formerGroupsIn(files, {
      identity: this.#host.identity,
      freshReducers: () => createReducers(verifyWith(verifier), this.#machines),
      logsClosed: () => this.ordering.logsClosed,
    });
  }

  #makeOrdering(memory: GroupMemory): GroupOrdering {
    const { options, clock, rng, onError } = this.#assembly;
    const { identity, defer, makeArchive } = this.#host;
    const { name, files, entries, founding, onMisbehaviour, network, verifier } = this.#parts;
    const verify = verifyWith(verifier);
    const machines = this.#machines;
    const freshReducers = () => createReducers(verify, machines);
    return new GroupOrdering({
      identity,
      meshName: name,
      // A hybrid node founds its zone's group by itself.
      home: options.mode === 'hybrid' ? undefined : this.#parts.home,
      founding,
      network,
      clock,
      rng,
      verifier,
      defer,
      nameOf: this.#nameOf,
      ensureConnected: this.#ensureConnected,
      makeMachine: (tree) => createMachine(verify, machines, tree),
      loadMachine: (tree, met) =>
        loadMachine({ freshReducers, tree, store: this.#store, signal: this.#stopping.signal }, met),
      wouldDiverge: (validator, machine) => wouldDiverge(validator, machine, this.#parts.membership),
      openLog: (definition) => this.#hasValidatedBefore(definition).then(() => files.openLog(definition)),
      setLogAside: files.setLogAside?.bind(files),
      openVotes: files.openVotes?.bind(files),
      stores: files,
      makeArchive: makeArchive && ((source) => makeArchive(source, this.tenure)),
      memory,
      anchorMemory: files.anchorMemory,
      validatedBefore: async (definition) => (await files.beganAt(definition)) !== undefined,
      entries,
      validatorSince: async (definition) => (await files.beganAt(definition)) ?? this.#startedAt,
      options: {
        founders: founders(options, identity.id),
        pinned: options.coordination.group,
        anchor: options.coordination.anchor,
        timeoutMs: options.coordination.timeoutMs,
        trustChanges: options.coordination.changes === 'trust',
        trustsMembers: (options.coordination.promoteUpTo ?? 0) > 1,
      },
      onMisbehaviour,
      onListenerError: onError,
      log: (level, message, data) => options.logger[level](message, data),
      onEvent: (event) => this.#onEvent(event),
      onLookedUp: () => {
        this.#parts.onKnown();
        this.#equivocators.look();
      },
    });
  }

  #makePrimitives(): CoordinationParts {
    const { options, clock, founding } = this.#assembly;
    const { membership, home, ofZone } = this.#parts;
    const { identity, network } = this.#host;
    const { ordering } = this;
    // A candidate that has not found the validators may be the replacement of one.
    const needsValidators = (): boolean =>
      founding !== undefined ||
      options.coordination.group !== undefined ||
      (this.#mayBePromoted && (options.mode === 'cluster' || ordering.announced !== undefined));
    const zonePeers = (): NodeId[] =>
      membership
        .members()
        .filter(({ id, zone, state }) => id !== identity.id && zone === options.zone && state === 'alive')
        .map(({ id }) => id);
    return coordinationOver(this.#store, {
      // Hierarchical barriers are for several zones.
      ...(home === undefined && {
        zone: {
          link: new NetworkZoneLink(network, clock, zonePeers, this.#ensureConnected),
          check: (certificate) => verifyCertificate(certificate, ordering.trustFor(certificate)),
        },
      }),
      validators: new GroupValidators(ordering, this.#nameOf, ofZone),
      onUsage: usageLogger(options.logger, clock, this.#nameOf),
      validatorsBehind: (within) => validatorsBehind(this.#store.client, within),
      status: () => ({
        ...statusOf(ordering, needsValidators()),
        ...this.#archiveWatch.status(),
        ...this.#equivocators.status(),
        ...this.#reconfiguration.status(),
      }),
    });
  }

  #onEvent(event: GroupEvent): void {
    if (event.kind === 'switched' && event.reason === 'blank') this.tenure.onLeftBlank(event.former);
    if (event.kind === 'learned') this.#onLearned(event.definition);
    if (event.kind === 'learned' || event.kind === 'group') {
      this.#reconfiguration.announceCandidacy();
      this.#parts.onKnown();
    }
    // Declare on both events, because this node may not be a validator yet when its replica starts.
    if (this.#isValidator && (event.kind === 'validating' || event.kind === 'group')) {
      void this.#declare();
      this.#stopWitnessing ??= reportLocations(this.#store);
    } else if (event.kind === 'group' || event.kind === 'switched') {
      this.#declaring?.abort();
      this.#stopWitnessing?.();
      this.#stopWitnessing = undefined;
    }
    if (this.#isValidator && event.kind === 'failed' && isFullDisk(event.error)) void this.#declare();
    if (['learned', 'validating', 'group', 'switched'].includes(event.kind)) {
      this.#archiveWatch.look();
      this.#equivocators.look();
      for (const listener of this.#roleListeners) listener();
    }
    if (event.kind === 'evidence') this.#equivocators.witness(event.evidence);
    if (event.kind === 'validating') {
      const { onError } = this.#assembly;
      this.#reportFormerProcess().catch((error: unknown) =>
        onError(error, 'reporting the former process of this node'),
      );
    }
    if (event.kind === 'splitBrain') {
      const { clock, options } = this.#assembly;
      this.#splitTimer?.cancel();
      this.#splitTimer = clock.after(lastingSplitMs, () =>
        reportLastingSplit(options.logger, this.ordering.splitBrain, this.#parts.name),
      );
    }
    reportGroupEvent(this.#assembly, event, this.#nameOf, this.#parts.name);
  }

  /** What this process holds counts in a recovery of its group, but in no other. */
  #onLearned(definition: GroupDefinition): void {
    const before = this.#origin;
    this.#origin = originOf(definition);
    if (before !== undefined && before !== this.#origin) this.#store.sessions.loseAll();
  }

  /** Tells the group which machines this validator runs, and how much it can store. */
  async #declare(): Promise<void> {
    this.#declaring?.abort();
    this.#declaring = new AbortController();
    const { signal } = this.#declaring;
    const store = this.#store;
    const isConnected = (peer: NodeId): boolean => this.#host.network.isConnected(peer);
    const lender = (): Member | undefined => this.#lender();
    watchDeclaration(store, declareFormats({ store, machines: this.#machines, isConnected, lender, signal }), signal);
    const { ordering } = this;
    const chosenBytes = this.#assembly.options.coordination.quotaBytes;
    if (chosenBytes === undefined && this.#host.room === undefined) return;
    const room = async () => this.#host.room?.();
    const hasRunOut = (): boolean => isFullDisk(ordering.failure);
    const coldBytes = () => ordering.validator?.values.coldBytes;
    const source = { chosenBytes, coldBytes, room, hasRunOut, f: ordering.group?.f ?? 0 };
    await declareQuota(store, source, signal);
  }

  /** A lone validator gives its seat back to the founder (`seats.ts`). Returns that member, unless it is this node. */
  #lender(): Member | undefined {
    const { group, definition, self } = this.ordering;
    const [founder, second] = definition?.founders.validators ?? [];
    if (!this.#mayBePromoted || group?.validators.length !== 1 || second !== undefined) return undefined;
    return founder === undefined || founder === self ? undefined : this.#parts.membership.get(founder);
  }

  /** Returns true if an earlier process of this node was a validator of the group. Ask before this one opens a log. */
  async #hasValidatedBefore(definition = this.ordering.definition): Promise<boolean> {
    if (definition === undefined) return false;
    const hasLog = (await this.#parts.files.beganAt(definition)) !== undefined;
    return this.#hadLog.getOrInsertComputed(definition.id.join(), () => hasLog);
  }

  /** A restarted validator reports its own former process, because there may be no other validator to notice the exit. */
  async #reportFormerProcess(): Promise<void> {
    const { identity, epoch } = this.#host;
    if ((await this.#hasValidatedBefore()) && this.#isValidator) {
      reportLostProcess(this.#store, identity.id, epoch - 1, this.#stopping.signal);
    }
  }
}

/**
 * Returns the number of hosts that the bootstrap list names. Addresses that end in the same node id are one host.
 * Undefined for the second node of a process (`standby-validator.ts`), which does not have the operator's list.
 */
function hostsInList<Custom>({ bootstrap, discover }: ResolvedOptions<Custom>): number | undefined {
  return discover ? new Set(bootstrap.map((address) => address.split('/p2p/').at(-1))).size : undefined;
}

function founders<Custom>(
  options: ResolvedOptions<Custom>,
  self: NodeId,
): { readonly validators: readonly NodeId[]; readonly f: number } | undefined {
  const { validators, f } = options.coordination;
  if (validators === undefined) return undefined;
  const ids = validators.map((id) => (id === 'self' ? self : id));
  if (ids.includes(self) && options.coordination.durable && options.dataDir === undefined) throw noDirectory();
  return { validators: ids, f: f ?? maxFaulty(ids.length) };
}
