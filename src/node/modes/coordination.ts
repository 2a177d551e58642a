/**
 * The coordination of a member. It follows the root, the group of its home if it has one, and other homes on demand.
 *
 * A hybrid node keeps working while disconnected. Its home is its zone. It is only a client of the root, and fails fast
 * when that is unreachable. With a link, it has no root at all.
 */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { homeOfNeighbour, hubName, neighbourIn } from '../../base/links/links.ts';
import type { Coordination } from '../../protocols/coordination/coordination.ts';
import { otherZone, scoped, scopedNames } from '../../protocols/coordination/scope.ts';
import { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import { announcedSeats, validatorsKey } from '../../protocols/store/group/announcements.ts';
import { defineGroup, idOf, nameOfGroup } from '../../protocols/store/group/definition.ts';
import type { ListedAddress } from '../../protocols/store/group/founding.ts';
import { GroupNetworks } from '../../protocols/store/group/group-networks.ts';
import type { GroupOrdering } from '../../protocols/store/group/group-ordering.ts';
import { validatorRole } from '../../protocols/store/group/reconfiguration.ts';
import type { Home } from '../../work/homes/homes.ts';
import { rootName } from '../../work/homes/names.ts';
import { validatorFiles } from '../files/validator-files.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import type { PlatformCoordination } from '../platform.ts';
import type { ResolvedOptions } from '../resolved-options.ts';
import { isRootless } from '../rootless.ts';
import { defaultSeatsOfHome } from '../seat-options.ts';
import { type ClusterCoordinationParts, type CommonParts, FollowedGroup, type GroupParts } from './followed-group.ts';
import { announcedHomes, entriesOf, homesOfMembers, onAnnouncement } from './home-entries.ts';
import { HomeFounding, homeFoundingRole, mayValidateHome } from './home-founding.ts';
import { linkedGroup } from './linked-group.ts';
import { OtherHomes } from './other-homes.ts';

export interface ClusterCoordination extends PlatformCoordination {
  /** The ordering of the root, or of the home at a site that has no root. */
  readonly ordering: GroupOrdering;
  /** Returns the orderings of all groups that this node follows now. */
  orderings(): GroupOrdering[];
  /** Must be called after the node has joined the mesh. */
  start(): Promise<void>;
}

/** Builds the coordination of a member. Call it before the network starts. */
export function clusterCoordination<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  given: ClusterCoordinationParts,
): ClusterCoordination {
  const { options, rng } = assembly;
  const { zone, home } = options;
  const { verifier = new SignatureVerifier() } = host;
  const parts = { ...given, verifier, networks: new GroupNetworks(host.network, given.membership) };
  const role = home === undefined ? undefined : homeFoundingRole(assembly, parts, home);
  const own = home === undefined ? undefined : followHome(assembly, host, { ...parts, founding: role }, home);
  const ownRoot = isRootless(options) ? undefined : followRoot(assembly, host, parts, own?.ordering);
  const root = ownRoot ?? linkedGroup(assembly, host, parts, { name: rootName, link: hubName, own: own?.home });
  const widest = (ownRoot ?? own) as FollowedGroup<Custom>;
  const founding = own && new HomeFounding(assembly, { ...parts, search: role?.search, own, root: root.home });
  const otherHomes = new OtherHomes(assembly, host, parts);
  const followed = [own, ownRoot].filter((group) => group !== undefined);
  const all = () => [...followed, ...otherHomes.followed.values()];
  const ofCluster = root.home.coordination;
  const ofZone = home === zone ? own : undefined;
  const linked = new Map<string, Home>();
  const across = (link: string): Home => {
    if (ownRoot === undefined && link === hubName) return root.home;
    const name = ownRoot === undefined ? homeOfNeighbour(link) : link;
    if (!linked.has(link)) linked.set(link, linkedGroup(assembly, host, parts, { name, link }).home);
    return linked.get(link) as Home;
  };
  const isAcross = (name: string): boolean => ownRoot === undefined || parts.directory.isLinked?.(name) === true;
  const linkTo = (name: string): string => (ownRoot === undefined ? (neighbourIn(name) ?? hubName) : name);
  const at = (name: string): Home =>
    followed.find((group) => group.home.name === name)?.home ??
    (isAcross(name) ? across(linkTo(name)) : otherHomes.at(name));
  const hasHadMember = homesOfMembers(parts.membership);
  // A home that is cut off stays one. Otherwise the root would take its names.
  const homeOf = (other: string): Coordination | undefined =>
    other === home || isAcross(other) || hasHadMember(other) || parts.directory.isListed?.(other)
      ? at(other).coordination
      : undefined;
  const checkZone = (name: string, other: string): void => {
    if (options.mode === 'hybrid') throw otherZone(name, zone);
    const validators = entriesOf(parts, other).of(validatorsKey).keys();
    if (!validators.some((node) => parts.entries.zoneOf(node) === other)) return;
    const message = `Zone '${other}' has validators of its own, since it has nodes with mode: 'hybrid' or with that home. Only those nodes can use its scope.`;
    throw new QuorateError('NOT_PERMITTED', message, { zone: other });
  };
  return {
    ...root.primitives,
    store: root.home.store,
    ordering: widest.ordering,
    whenWriter: () => widest.tenure.whenWriter(),
    groups: {
      root: root.home,
      own: own?.home,
      isAlone: host.isAlone === true,
      at,
      across,
      announced: () => announcedHomes(parts),
      yieldOwn: () => own?.ordering.yieldToRival(),
      seatsOf: (name) => announcedSeats(entriesOf(parts, name)),
      onAnnounced: (listener) => onAnnouncement(parts.entries, listener),
    },
    coordination: {
      ...scoped({
        zone,
        home,
        ofCluster,
        ofZone: ofZone?.home.coordination,
        isRootless: !ownRoot,
        rng,
        homeOf,
        checkZone,
      }),
      ...(own && {
        status: () => ({
          ...ofCluster.status(),
          zone: { ...own.home.coordination.status(), ...founding?.status() },
        }),
      }),
    },
    registryNames: scopedNames(zone, root.registryNames, { ofZone: ofZone?.registryNames, checkZone }),
    async start() {
      await own?.start();
      founding?.start();
      await ownRoot?.start();
    },
    lookAtStorage() {
      for (const group of followed) group.primitives.lookAtStorage();
    },
    orderings: () => all().map((group) => group.ordering),
    async stepDown() {
      await Promise.all(followed.map((group) => group.departure.begin()));
    },
    async drain() {
      await Promise.all(all().map((group) => group.primitives.drain()));
    },
    async stop() {
      founding?.stop();
      await Promise.all([...followed, otherHomes].map((group) => group.stop()));
      if (ownRoot === undefined) await root.primitives.stop();
    },
  };
}

function followRoot<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  parts: CommonParts,
  ofZone: GroupOrdering | undefined,
): FollowedGroup<Custom> {
  const { options } = assembly;
  const { membership, networks } = parts;
  const group = { ...parts, name: options.mesh, files: host.files, network: networks.ofRoot(), ofZone };
  if (options.mode === 'hybrid') {
    const asClient = inGroup(assembly, false, { promoteUpTo: 0 });
    return new FollowedGroup(asClient, host, { ...group, isOptional: true });
  }
  const isFound = options.bootstrap.length === 0 && options.libp2p.peerDiscovery.length > 0;
  const founding = {
    founder: assembly.founding?.founder,
    list: () => (isFound ? membersOf(membership) : listOf(options.bootstrap, host.identity.id, membership)),
  };
  return new FollowedGroup(assembly, host, { ...group, founding });
}

function followHome<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  parts: CommonParts & Pick<GroupParts, 'founding'>,
  home: string,
): FollowedGroup<Custom> {
  const { options } = assembly;
  const { zoneValidators } = options.coordination;
  const name = nameOfGroup(options.mesh, home);
  // Any member can claim to be in this home, so explicitly named validators are never extended automatically.
  const isOpen = zoneValidators === undefined;
  // On a cluster node, these two options are about the root.
  const chosen: Partial<ResolvedOptions['coordination']> = options.mode === 'hybrid' ? options.coordination : {};
  const { changes = isOpen ? 'trust' : 'vote', promoteUpTo = isOpen ? defaultSeatsOfHome : 0 } = chosen;
  // Pin the group of named validators, so that no other member can displace it.
  const ids = zoneValidators?.map((id) => (id === 'self' ? host.identity.id : id));
  const group = ids && idOf(defineGroup(name, ids, 0));
  const asMember = inGroup(assembly, mayValidateHome(assembly), {
    validators: zoneValidators,
    f: 0,
    group,
    anchor: undefined,
    changes,
    promoteUpTo,
  });
  const { homeArchive: archive = options.archive } = options;
  const { makeHomeArchive: makeArchive = host.makeArchive } = host;
  return new FollowedGroup(
    { ...asMember, options: { ...asMember.options, archive } },
    { ...host, makeArchive },
    {
      ...parts,
      name,
      home,
      files: host.homeFiles ?? validatorFiles(undefined, false),
      network: parts.networks.ofMember(home),
      entries: entriesOf(parts, home),
    },
  );
}

/** Returns the assembly as one group sees it. A candidate volunteers to validate that group. */
function inGroup<Custom>(
  assembly: Assembly<Custom>,
  isCandidate: boolean,
  changes: Partial<ResolvedOptions['coordination']>,
): Assembly<Custom> {
  const { options } = assembly;
  const others = options.roles.filter((role) => role !== validatorRole);
  const roles = isCandidate ? [...others, validatorRole] : others;
  return { ...assembly, options: { ...options, roles, coordination: { ...options.coordination, ...changes } } };
}

/** Returns the live members in the same order on every node. With peer discovery, they stand for the bootstrap list. */
function membersOf(membership: ClusterCoordinationParts['membership']): ListedAddress[] {
  const live = membership.members().filter(({ state }) => state === 'alive' || state === 'suspect');
  return live
    .map(({ id }) => id)
    .sort()
    .map((peer) => ({ address: membership.nameOf(peer), peer }));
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
