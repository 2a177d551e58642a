/** Addresses of nodes that are reached through a relay, in libp2p's format: `/p2p/<member>/p2p-circuit/p2p/<node>`. */
import { isNodeId, type NodeId } from './node-id.ts';

export function relayedAddress(relay: NodeId, node: NodeId): string {
  return `/p2p/${relay}/p2p-circuit/p2p/${node}`;
}

/**
 * Returns an address that makes the relay dial `address` on behalf of a node that cannot:
 * `/p2p/<member>/p2p-circuit/ip4/…/p2p/<node>`.
 */
export const throughRelay = (relay: NodeId, address: string): string => `/p2p/${relay}/p2p-circuit${address}`;

/** Returns the addresses that need no relay. */
export function directOnes(addresses: readonly string[]): readonly string[] {
  return addresses.filter((address) => relayOf(address) === undefined);
}

/** Returns the relay of an address, or undefined for a direct address. */
export function relayOf(address: string): NodeId | undefined {
  const relay = /^\/p2p\/([^/]+)\/p2p-circuit(?:\/.*)?\/p2p\/[^/]+$/.exec(address)?.[1];
  return relay !== undefined && isNodeId(relay) ? relay : undefined;
}
