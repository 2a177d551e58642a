/** The peers to which a node must stay connected for gossip and for relaying. Pure. */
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
