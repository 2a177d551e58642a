/** The peers to which a node must stay connected for relaying, and the lost ones that it dials. Pure. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import type { MembershipView } from './view.ts';

/**
 * Returns this node's relays, and the connected peers for which it is a relay. Relayed nodes are reachable only over
 * these connections.
 */
export function relayPeers(view: MembershipView, self: NodeId, connected: readonly NodeId[]): readonly NodeId[] {
  const relaysOf = (id: NodeId): NodeId[] => view.get(id)?.addresses.flatMap((address) => relayOf(address) ?? []) ?? [];
  return [...relaysOf(self), ...connected.filter((peer) => relaysOf(peer).includes(self))];
}

/**
 * Returns the probability that this node searches for a lost member in one round. Its observers always do, and so does
 * a node whose verdict the others may not share. About one more node helps, in case the observers have no route to it.
 */
export function searchChance(view: MembershipView, self: NodeId, lost: NodeId): number {
  return view.isSharedVerdict(lost) && !view.rings.observersOf(lost).includes(self) ? 1 / view.rings.size : 1;
}
