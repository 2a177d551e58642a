/** Coordination of a mesh by a group of validators over the network. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { verifyCertificate } from '../../protocols/coordination/certificates/verify.ts';
import type { OrderingStatus } from '../../protocols/coordination/coordination.ts';
import { idOf } from '../../protocols/coordination/group/definition.ts';
import type { ListedAddress } from '../../protocols/coordination/group/founding.ts';
import type { FoundingRole } from '../../protocols/coordination/group/founding-driver.ts';
import { GroupOrdering } from '../../protocols/coordination/group/group-ordering.ts';
import { GroupValidators } from '../../protocols/coordination/group/group-validators.ts';
import { Offers } from '../../protocols/coordination/group/offers.ts';
import type { GroupEntries } from '../../protocols/coordination/group/rivals.ts';
import { NetworkZoneLink } from '../../protocols/coordination/primitives/barrier/network-zone-link.ts';
import { witnessHomes } from '../../protocols/coordination/primitives/barrier/witness.ts';
import { RegistryNames } from '../../protocols/coordination/primitives/names/registry-names.ts';
import { coordinationOver, createMachine } from '../../protocols/coordination/primitives.ts';
import { scoped, scopedNames } from '../../protocols/coordination/scope.ts';
import type { Membership } from '../../protocols/membership/membership.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { maxFaulty, quorum } from '../../protocols/pbft/quorum.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { PlatformCoordination } from '../assemble.ts';
import { migratingMachine } from '../files/format-1/load.ts';
import { noDirectory, type ValidatorFiles } from '../files/validator-files.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import { declare, type Locate, stateMachines, toolsFor, verifyWith } from '../wiring/coordination-tools.ts';
import { tellOfGroup } from './group-news.ts';
import { tellOfLostNodes, tellOfLostProcess } from './lost-nodes.ts';
import { giveUpSeat, isListed, promote, validatorRole } from './seats.ts';

export interface ClusterCoordination extends PlatformCoordination {
  readonly ordering: GroupOrdering;
  /** Starts coordination. Call it after joining the mesh. */
  start(): Promise<void>;
  /** Returns the number of rejected remote messages, by reason. */
  refused(): Iterable<readonly [reason: string, times: number]>;
  /** Returns the peers whose connections must be kept: the validators, and on a validator also its clients. */
  neededPeers(): NodeId[];
}

export interface ClusterCoordinationParts {
  readonly membership: Membership & Pick<MeshMembership, 'ensureConnected' | 'whenJoined' | 'diagnostics'>;
  /** Returns the epoch of a node's latest known process. */
  readonly epochOf: (node: NodeId) => number | undefined;
  readonly locate: Locate;
  /** The store `counters`. */
  readonly entries: SharedEntries;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  /** Called when this node learns the group, or a later set of validators. */
  readonly onKnown: () => void;
}

/** Builds the coordination of a cluster member. Call it before the network starts. */
export function clusterCoordination<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  parts: ClusterCoordinationParts,
): ClusterCoordination {
  const { options, rng } = assembly;
  const { zone, mesh } = options;
  const { coordination, registryNames, ...rest } = followGroup(assembly, host, {
    ...parts,
    name: mesh,
    files: host.files,
    founding: {
      founder: assembly.founding?.founder,
      list: () => listOf(options.bootstrap, host.identity.id, parts.membership),
    },
  });
  const checkZone = (other: string): void => {
    // No member's entry can affect this node's own zone, which always uses the mesh-wide validators.
    if (other === zone || entriesOf(parts.entries, other).of('validators').size === 0) return;
    const message = `Zone '${other}' has validators of its own, since it has nodes with mode: 'hybrid'. Only those nodes can use its scope.`;
    throw new QuorateError('NOT_PERMITTED', message, { zone: other });
  };
  return {
    ...rest,
    coordination: scoped({ zone, ofCluster: coordination, rng, checkZone }),
    registryNames: scopedNames(zone, registryNames, { checkZone }),
  };
}

/** Returns the bootstrap list, with the node that answered last at each address. */
function listOf(
  bootstrap: readonly string[],
  self: NodeId,
  membership: ClusterCoordinationParts['membership'],
): ListedAddress[] {
  const listed = membership.diagnostics().bootstrap.filter(({ address }) => bootstrap.includes(address));
  return listed.map(({ address, peer, error }) => {
    if (error === undefined) return { address, peer };
    return { address, peer: error.data['self'] === true ? self : undefined };
  });
}

/** Returns the entries that the nodes of a zone use to find its validators. */
export function entriesOf(entries: SharedEntries, zone: string): GroupEntries {
  const keyOf = (key: string): string => `zone/${zone}/${key}`;
  const isHere = ([node]: readonly [NodeId, unknown]): boolean => entries.zoneOf(node) === zone;
  return {
    set: (key, value) => entries.set(keyOf(key), value),
    delete: (key) => entries.delete(keyOf(key)),
    of: (key) => new Map([...entries.of(keyOf(key))].filter(isHere)),
    onKey: (key, listener) => entries.onKey(keyOf(key), () => listener(key)),
  };
}

/** The settings specific to one group of validators. */
export interface GroupParts extends Omit<ClusterCoordinationParts, 'entries'> {
  /** The group's name, which is included in everything that its validators sign. */
  readonly name: string;
  readonly files: ValidatorFiles;
  readonly entries: GroupEntries;
  readonly protocolSuffix?: string;
  readonly founding?: FoundingRole;
  /** The group of this node's zone, if it has its own. */
  readonly ofZone?: GroupOrdering;
  /** Whether this node also works without the group. Commands then fail fast if too few validators are reachable. */
  readonly isOptional?: boolean;
}

/** Builds this node's client for a group of validators, and its validator if it is a member of the group. */
export function followGroup<Custom>(
  assembly: Assembly<Custom>,
  { identity, epoch, network, verifier = new SignatureVerifier(), defer }: Host,
  parts: GroupParts,
): ClusterCoordination {
  const { options, clock, onError } = assembly;
  const { membership, epochOf, locate, entries, onMisbehaviour, onKnown, name, files, protocolSuffix = '' } = parts;
  const verify = verifyWith(verifier);
  const machines = stateMachines(assembly);
  const startedAt = Math.floor(clock.wallNow());
  const nameOf = (node: string): string => membership.nameOf(node);
  const ensureConnected = (peer: NodeId, signal?: AbortSignal): Promise<void> =>
    membership.ensureConnected(peer, signal);
  let stopWitnessing: (() => void) | undefined;
  const ordering = new GroupOrdering({
    identity,
    meshName: name,
    protocolSuffix,
    founding: parts.founding,
    network,
    clock,
    verifier,
    ...(defer === undefined ? {} : { defer }),
    nameOf,
    ensureConnected,
    makeMachine: () => createMachine(verify, machines),
    makeMigratingMachine: () => migratingMachine({ verify, machines, tools, signal: stopping.signal }),
    openLog: (definition) => files.openLog(definition),
    memory: files.memory,
    validatedBefore: async (definition) => (await files.beganAt(definition)) !== undefined,
    entries,
    validatorSince: async (definition) => (await files.beganAt(definition)) ?? startedAt,
    options: {
      founders: founders(assembly, identity.id),
      pinned: options.coordination.group,
      timeoutMs: options.coordination.timeoutMs,
      trustChanges: options.coordination.changes === 'trust',
      trustsMembers: (options.coordination.promoteUpTo ?? 0) > 1,
    },
    onMisbehaviour,
    onListenerError: onError,
    log: (level, message, data) => options.logger[level](message, data),
    onEvent: (event) => {
      if (event.kind === 'learned' || event.kind === 'group') {
        if (ordering.definition !== undefined && isCandidate) offers.offer(ordering.definition);
        onKnown();
      }
      // Declare on both events, because this node may not be a validator yet when its replica starts.
      if (isValidator() && (event.kind === 'validating' || event.kind === 'group')) {
        void declare(tools, machines, stopping.signal);
        stopWitnessing ??= witnessHomes(tools);
      } else if (event.kind === 'group' || event.kind === 'switched') {
        stopWitnessing?.();
        stopWitnessing = undefined;
      }
      if (event.kind === 'validating') {
        tellOfFormerProcess().catch((error: unknown) => onError(error, 'reporting the former process of this node'));
      }
      tellOfGroup(assembly, event, nameOf, name);
    },
  });
  const zonePeers = (): NodeId[] =>
    membership
      .members()
      .filter(({ id, zone, state }) => id !== identity.id && zone === options.zone && state === 'alive')
      .map(({ id }) => id);
  const checkReach = parts.isOptional === true ? () => requireReach(ordering, membership, network) : undefined;
  const tools = toolsFor(assembly, ordering, { identity, epoch }, nameOf, locate, checkReach);
  const coordination = coordinationOver(tools, {
    // Hierarchical barriers are for several zones.
    ...(protocolSuffix === '' && {
      zone: {
        link: new NetworkZoneLink(network, clock, zonePeers, ensureConnected),
        check: (certificate) => verifyCertificate(certificate, trustOf(ordering)),
      },
    }),
    validators: new GroupValidators(ordering, nameOf, parts.ofZone),
    status: () => statusOf(ordering, assembly),
  });
  // Pass membership's failure detection to the replica, so that it replaces a failed primary sooner.
  membership.on('change', ({ member }) => {
    if (member.state === 'left') ordering.validator?.replica.suspect(member.id);
    else if (member.state === 'unreachable') ordering.validator?.replica.doubt(member.id);
  });
  const isValidator = (): boolean => ordering.group?.validators.includes(identity.id) === true;
  tellOfLostNodes({ membership, tools, isValidator, epochOf });
  const stopping = new AbortController();
  // A restarted validator reports its own former process, because there may be no other validator to notice the exit.
  const tellOfFormerProcess = async (): Promise<void> => {
    const beganAt = ordering.definition && (await files.beganAt(ordering.definition));
    if (beganAt !== undefined && beganAt < startedAt && isValidator())
      tellOfLostProcess(tools, identity.id, epoch - 1, stopping.signal);
  };
  const isCandidate = options.roles.includes(validatorRole);
  const offers = new Offers(entries, identity.id, isListed(options));
  const promotion = promote(assembly, ordering, membership, offers);
  const registryNames = new RegistryNames(coordination.names, () => {
    const { definition, group } = ordering;
    if (definition === undefined || group === undefined) return undefined;
    return { id: definition.id, epoch: group.epoch, groupAt: (epoch) => ordering.groupAt(epoch) };
  });
  return {
    ...coordination,
    start: () => ordering.start(),
    ordering,
    refused: () => ordering.refused,
    neededPeers: () => ordering.neededPeers(),
    tools,
    registryNames,
    giveUpSeat: () => giveUpSeat(assembly, ordering, membership, offers),
    async stop() {
      promotion?.stop();
      stopping.abort(new QuorateError('STOPPED', 'This mesh has stopped.'));
      await coordination.stop();
      await ordering.stop();
    },
  };
}

function founders<Custom>(
  { options }: Assembly<Custom>,
  self: NodeId,
): { readonly validators: readonly NodeId[]; readonly f: number } | undefined {
  const { validators, f } = options.coordination;
  if (validators === undefined) return undefined;
  const ids = validators.map((id) => (id === 'self' ? self : id));
  if (ids.includes(self) && options.coordination.durable && options.dataDir === undefined) throw noDirectory();
  return { validators: ids, f: f ?? maxFaulty(ids.length) };
}

/** Throws `NO_QUORUM` if too few validators are live. While none is known, one live member of another zone suffices. */
function requireReach({ group, self }: GroupOrdering, membership: Membership, network: Host['network']): void {
  const own = membership.get(self)?.zone;
  const others = membership.members().flatMap(({ id, zone }) => (zone === own ? [] : [id]));
  const { validators = others, f = 0 } = group ?? {};
  const needed = group === undefined ? 1 : quorum(validators.length, f);
  // After a link is back, commands succeed a moment before membership counts the validators as alive again.
  const isLive = (id: NodeId): boolean => ['alive', 'suspect'].includes(membership.get(id)?.state ?? '');
  const reached = validators.filter((id) => isLive(id) || network.isConnected(id));
  if (reached.length >= needed) return;
  const whom =
    group === undefined
      ? 'no other node of the mesh'
      : `${reached.length} of ${validators.length} validators of the mesh, and ${needed} must agree`;
  throw new QuorateError(
    'NO_QUORUM',
    `This node reaches ${whom}. To wait for them, pass timeoutMs. For operations that must work without them, use scope: 'zone'.`,
    { reached, needed },
  );
}

function trustOf({ definition }: GroupOrdering): Parameters<typeof verifyCertificate>[1] {
  if (definition === undefined) throw new QuorateError('NO_VALIDATORS', 'No validators of this mesh are known yet.');
  const { name, founders: first, parameters } = definition;
  return { mesh: name, validators: first.validators, f: first.f, parameters };
}

/** Reports whether this node is a validator without the state, or a listed host that will replace a missing one. */
function awaitsSeat<Custom>({ self, group, present }: GroupOrdering, { options }: Assembly<Custom>): boolean {
  if (group === undefined || isListed(options) !== true || !options.roles.includes(validatorRole)) return false;
  const { validators, f } = group;
  if (present.length < quorum(validators.length, f)) return false;
  if (validators.includes(self)) return !present.includes(self);
  return present.length < validators.length && validators.length < (options.coordination.promoteUpTo ?? 0);
}

function statusOf<Custom>(ordering: GroupOrdering, assembly: Assembly<Custom>): OrderingStatus {
  const needsValidators = assembly.founding !== undefined || assembly.options.coordination.group !== undefined;
  const { definition, group, pending, waitingMs, present, validator, failure, rivalry } = ordering;
  const replica = validator?.replica.status();
  return {
    rival: rivalry && {
      group: rivalry.other.group,
      validators: rivalry.other.validators,
      stands: rivalry.givesWay,
      isBlank: rivalry.other.isBlank,
    },
    founding: ordering.founding,
    awaitsSeat: awaitsSeat(ordering, assembly),
    lacksValidators: definition === undefined && (needsValidators || ordering.isWanted),
    group: definition === undefined ? undefined : idOf(definition),
    validators: group?.validators ?? [],
    present,
    quorum: group === undefined ? 0 : quorum(group.validators.length, group.f),
    f: group?.f ?? 0,
    epoch: group?.epoch ?? 0,
    pending,
    waitingMs,
    replica:
      replica === undefined
        ? undefined
        : {
            view: replica.view,
            primary: replica.primary,
            active: replica.active,
            executed: replica.executed,
            behind: replica.behind,
            stable: replica.stable,
            logBytes: replica.logBytes,
          },
    failure: failure?.message,
  };
}
