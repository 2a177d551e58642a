/**
 * Refuses a running node of 0.6.0 that has `replicate: 'zone'`. It depends on other members for its feeds, and cannot
 * check the calls of clients. It keeps its data, and goes on working in its zone as if it were cut off.
 */

import { reportUnless } from '../base/catching.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Logger } from '../base/reporting/log.ts';
import type { FeedStore } from '../crdt/feeds/feed-store.ts';
import type { Network } from '../p2p/network.ts';
import type { MeshMembership } from '../protocols/membership/mesh-membership.ts';
import type { Replication } from '../protocols/replication/replication.ts';

interface Parts {
  readonly network: Pick<Network, 'handle' | 'turnAway'>;
  readonly membership: Pick<MeshMembership, 'on' | 'nameOf'>;
  readonly feeds: Pick<FeedStore, 'head'>;
  readonly replication: Pick<Replication, 'exchanged'>;
  readonly logger: Logger;
  readonly onError: (error: unknown, where: string) => void;
}

const partProtocol = '/quorate/part/1';
const detail = "replicate: 'zone' is no longer served, so restart the refused node without that option";

/** Call it before the network starts. */
export function refuseZoneOnly({ network, membership, feeds, replication, logger, onError }: Parts): void {
  const refusedEpochs = new Map<NodeId, number>();
  membership.on('change', ({ member: { id, roles, state } }) => {
    const epoch = state === 'alive' && roles.includes('zone-only') ? feeds.head(id, 'members')?.epoch : undefined;
    if (epoch === undefined) refusedEpochs.delete(id);
    if (epoch === undefined || refusedEpochs.get(id) === epoch) return;
    refusedEpochs.set(id, epoch);
    logger.warn(`This node refuses ${membership.nameOf(id)}: ${detail}.`, { node: id });
    network.turnAway(id, epoch, detail);
  });
  // Such a node starts no exchange, and would announce itself only on this channel.
  network.handle(partProtocol, { maxFrameBytes: 1, maxInboundPerPeer: 2 }, (channel) => {
    channel.abort(new Error(detail));
    const report = reportUnless(onError, 'refusing a node that holds only its zone', 'PEER_UNREACHABLE', 'STOPPED');
    replication.exchanged(channel.peer).catch(report);
  });
}
