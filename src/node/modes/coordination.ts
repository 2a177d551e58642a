/** Coordination of a mesh by a group of validators over the network. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { scoped, scopedNames } from '../../protocols/coordination/scope.ts';
import { type EntryKey, entryKeys } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { GroupEntries } from '../../protocols/store/group/announcements.ts';
import type { ListedAddress } from '../../protocols/store/group/founding.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import { type ClusterCoordination, type ClusterCoordinationParts, FollowedGroup } from './followed-group.ts';

/** Builds the coordination of a cluster member. Call it before the network starts. */
export function clusterCoordination<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  parts: ClusterCoordinationParts,
): ClusterCoordination {
  const { options, rng } = assembly;
  const { zone, mesh } = options;
  const isFound = options.bootstrap.length === 0 && options.libp2p.peerDiscovery.length > 0;
  const { coordination, registryNames, ...rest } = new FollowedGroup(assembly, host, {
    ...parts,
    name: mesh,
    files: host.files,
    founding: {
      founder: assembly.founding?.founder,
      list: () =>
        isFound ? membersOf(parts.membership) : listOf(options.bootstrap, host.identity.id, parts.membership),
    },
  }).coordination();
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

/** Returns the entries that the nodes of a zone use to find its validators. */
export function entriesOf(entries: SharedEntries, zone: string): GroupEntries {
  const keyOf = (key: string): EntryKey => entryKeys.zone(`${zone}/${key}`);
  const isHere = ([node]: readonly [NodeId, unknown]): boolean => entries.zoneOf(node) === zone;
  return {
    set: (key, value) => entries.set(keyOf(key), value),
    delete: (key) => entries.delete(keyOf(key)),
    dropHistory: () => entries.dropHistory(),
    of: (key) => new Map([...entries.of(keyOf(key))].filter(isHere)),
    onKey: (key, listener) => entries.onKey(keyOf(key), () => listener(key)),
  };
}
