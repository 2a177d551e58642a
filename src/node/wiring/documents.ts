/** Connects shared documents to a member's disk and network. */

import { ignoring } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayedAddress } from '../../base/identity/relayed-address.ts';
import { reach } from '../../p2p/channels/outbound-channel.ts';
import { connectTimeoutMs, type Network } from '../../p2p/network.ts';
import { DocumentStore } from '../../protocols/documents/copies/document-store.ts';
import { documentsProtocol } from '../../protocols/documents/limits.ts';
import { around } from '../../protocols/documents/neighbours.ts';
import type { Member } from '../../protocols/documents/parts.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';

/** The connected members that are asked to relay to a holder that cannot be dialled. */
const maxRelaysTried = 3;

export function documentsMember<Custom>(
  { options, clock, onError }: Assembly<Custom>,
  { network, openDocuments }: Host,
  membership: MeshMembership,
  rest: Pick<Member, 'joined' | 'onMisbehaviour'>,
): Member {
  const ensureConnected = (peer: NodeId, signal: AbortSignal): Promise<void> =>
    membership.ensureConnected(peer, signal).catch(async (error) => {
      if (membership.get(peer)?.state !== 'alive' || !(await connectThroughOthers(network, peer, signal))) throw error;
    });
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

/** Changes do not travel by gossip, so two holders that cannot dial each other need a member that reaches both. */
async function connectThroughOthers(network: Network, peer: NodeId, signal: AbortSignal): Promise<boolean> {
  const others = network.peers().filter((other) => other !== peer);
  for (const relay of around(peer, others).slice(0, maxRelaysTried)) {
    // The caller reports the failure of the direct dial.
    await network
      .connect(relayedAddress(relay, peer), { signal, timeoutMs: connectTimeoutMs })
      .catch(ignoring(isQuorateError, () => signal.aborted));
    if (network.isConnected(peer)) return true;
  }
  return false;
}
