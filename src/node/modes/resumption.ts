/** Connects the wait for the latest saved states of agents to a member's bootstrap list, network and validators. */

import { MeshResumption } from '../../agents/supervised/resumption/resumption.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { FormerFeed } from '../../crdt/feeds/feed-file.ts';
import { inferLastRun } from '../../migrate/last-run.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import { isValidator } from '../../protocols/pbft/group.ts';
import type { FeedEntries } from '../../protocols/sharing/feed-entries.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import type { ClusterCoordination } from './coordination.ts';

interface MemberParts {
  readonly former: readonly FormerFeed[];
  readonly entries: FeedEntries;
  readonly membership: MeshMembership;
  /** Resolves when an exchange of feeds with that peer has succeeded. */
  readonly exchanged: (peer: NodeId) => Promise<void>;
  readonly coordination: () => ClusterCoordination;
}

export function resumptionOver<Custom>(
  { options, clock, lifecycle, onError }: Assembly<Custom>,
  { network, journal }: Host,
  { former, entries, membership, exchanged, coordination }: MemberParts,
): MeshResumption {
  const listed = new Set(options.bootstrap);
  const resumption = new MeshResumption({
    clock,
    entries,
    membership,
    onError,
    former,
    inferLastRun,
    isKept: journal !== undefined,
    isHybrid: options.mode === 'hybrid',
    listed: listed.size,
    hasFoundMesh() {
      const answered = membership.diagnostics().bootstrap.filter(({ address, peer, error }) => {
        const isUp = peer === undefined ? error?.data['self'] === true : entries.livenessOf(peer) === 'live';
        return listed.has(address) && isUp;
      });
      const { present, quorum } = coordination().coordination.status();
      return 2 * answered.length > listed.size || (quorum > 0 && present.length >= quorum);
    },
    isRecovered() {
      const group = coordination().ordering.definition;
      return group !== undefined && group.recovers.length > 0 && isValidator(group.founders, network.self);
    },
    peers: () => network.peers(),
    exchange: (peer) => exchanged(peer).then(() => entries.caughtUp()),
    warn: (text) => options.logger.warn(text),
  });
  lifecycle.add('resumption of agents', () => resumption.stop());
  return resumption;
}
