/** Changes do not travel by gossip, so two holders that cannot dial each other need a member that reaches both. */
import { ignoring } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayedAddress } from '../../base/identity/relayed-address.ts';
import { type Channel, connectTimeoutMs } from '../../p2p/network.ts';
import { around } from './neighbours.ts';
import type { DocumentsParts, Member } from './parts.ts';

/** The connected members that are asked to relay to a holder that cannot be dialled. */
const maxRelaysTried = 3;

export async function openChannel(
  { member, entries }: DocumentsParts,
  peer: NodeId,
  protocol: string,
  signal: AbortSignal,
): Promise<Channel> {
  const { open, network } = member as Member;
  try {
    return await open(peer, protocol, signal);
  } catch (error) {
    // Live includes suspect, which a peer stays for as long as it cannot be dialled.
    if (network.isConnected(peer) || entries.livenessOf(peer) !== 'live') throw error;
    for (const relay of around(peer, network.peers()).slice(0, maxRelaysTried)) {
      // The failure of the direct dial is the one that is thrown.
      await network
        .connect(relayedAddress(relay, peer), { signal, timeoutMs: connectTimeoutMs })
        .catch(ignoring(isQuorateError, () => signal.aborted));
      if (network.isConnected(peer)) return open(peer, protocol, signal);
    }
    throw error;
  }
}
