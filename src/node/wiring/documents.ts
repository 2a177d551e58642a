/** Connects shared documents to a member's disk and network. */

import { reach } from '../../p2p/channels/outbound-channel.ts';
import { DocumentStore } from '../../protocols/documents/copies/document-store.ts';
import { documentsProtocol } from '../../protocols/documents/limits.ts';
import type { Member } from '../../protocols/documents/parts.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';

export function documentsMember<Custom>(
  { options, clock, onError }: Assembly<Custom>,
  { network, openDocuments }: Host,
  membership: MeshMembership,
  rest: Pick<Member, 'joined' | 'onMisbehaviour'>,
): Member {
  const ensureConnected = membership.ensureConnected.bind(membership);
  return {
    ...rest,
    network,
    store: new DocumentStore({
      open: openDocuments,
      clock,
      log: (level, message, data) => options.logger[level](message, data),
      onError: (error) => onError(error, 'documents'),
    }),
    open: (peer, signal) => reach({ peer, protocol: documentsProtocol, network, ensureConnected }, signal),
  };
}
