/** The peers to which a node must stay connected for gossip and for relaying, and the lost ones that it dials. Pure. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { Rings } from '../../p2p/detector/rings.ts';
import { holdsAll } from './membership.ts';
import type { MembershipView } from './view.ts';

/**
 * Returns the peers needed for gossip. Only nodes that replicate everything relay gossip. If the mesh also has other
 * nodes, the full replicas form separate rings, so that they stay connected to each other.
 */
export function gossipPeers(view: MembershipView, self: NodeId): readonly NodeId[] {
  const live = view.members().filter(({ state }) => state === 'alive' || state === 'suspect');
  const whole = live.filter(holdsAll);
  if (whole.length === live.length || !whole.some(({ id }) => id === self)) return [];
  const rings = new Rings();
  for (const { id } of whole) rings.add(id);
  return [...rings.observersOf(self), ...rings.subjectsOf(self)];
}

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
