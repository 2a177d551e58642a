import type { NodeId } from '../../base/identity/node-id.ts';
import { defaultNodeName } from '../../base/identity/node-name.ts';
import { formats } from '../../base/version.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import type { FeedStore } from '../../crdt/feeds/feed-store.ts';
import type { Network } from '../../p2p/network.ts';
import { formerMembers } from '../../protocols/membership/entries.ts';
import { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import type { SeekerOptions } from '../../protocols/membership/seeker.ts';
import type { Replication } from '../../protocols/replication/replication.ts';
import type { Assembly } from '../parts.ts';

export function makeMembership<Custom>(
  { options, version, commit, clock, rng, events, fail, neighbours = [] }: Assembly<Custom>,
  parts: {
    readonly store: FeedStore;
    readonly network: Network;
    readonly former: readonly FormerFeed[];
    readonly peersFile: SeekerOptions['peersFile'];
    readonly isExcluded: (peer: NodeId) => boolean;
    readonly replication: Replication;
    readonly neededPeers: () => Iterable<NodeId>;
    readonly busyPeers: () => Iterable<NodeId>;
    readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  },
): MeshMembership {
  const { store, network, former, peersFile, isExcluded, replication, neededPeers, busyPeers, onMisbehaviour } = parts;
  const membership = new MeshMembership(
    { feeds: store, network, clock, rng },
    {
      bootstrap: options.bootstrap,
      neighbours,
      isOptional: options.mode === 'hybrid',
      discovers: options.libp2p.peerDiscovery.length > 0,
      former: formerMembers(former, network.self),
      peersFile,
      isExcluded,
      description: {
        name: options.name ?? defaultNodeName(network.self, options.dataDir),
        zone: options.zone,
        ...(options.home && { home: options.home }),
        roles: options.roles,
        capacity: options.capacity,
        version,
        ...(commit && { commit }),
        ...(options.release && { release: options.release }),
        formats,
      },
      logger: options.logger,
      liars: options.membership.liars,
      removeAfterMs: options.membership.removeAfterMs,
      digest: () => replication.digest(),
      onPeerDigest: (peer, digest) => replication.onPeerDigest(peer, digest),
      synced: (peer) => replication.exchanged(peer),
      neededPeers,
      busyPeers,
      flush: () => replication.flush(),
      onMisbehaviour: (peer, reason) => onMisbehaviour(peer, `membership: ${reason}`),
    },
  );
  membership.on('change', (change) => events.emit('member', change));
  membership.on('joinFailed', ({ address, error, final }) => {
    events.emit('joinFailed', { address, error });
    // `final` is set only before the first join, so no peer can make a member leave its mesh.
    if (final) fail(error);
  });
  return membership;
}
