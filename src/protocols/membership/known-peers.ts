/**
 * The members that a node has known, with their addresses, and the order in which it looks for the absent ones. Pure.
 *
 * Intuition. Nobody can tell a device that is away from a container that is gone for good, and time does not tell
 * either. So room and dials are shared equally among the three standings, and within each among the homes. A crowd of
 * replaced containers then competes only with itself, and a hybrid device has a home of its own.
 */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { directOnes } from '../../base/identity/relayed-address.ts';
import { entryLimits, isAddress } from './entries.ts';
import type { MemberInfo, MemberState } from './membership.ts';

/**
 * Other members whose addresses a node keeps, however long they are absent. The largest crowd loses its oldest.
 * @limit Nodes
 */
export const maxKnownPeers = 512;

export const knownPeerSchema = v.object({
  id: v.custom<NodeId>((id) => typeof id === 'string' && isNodeId(id)),
  addresses: v.pipe(v.array(v.custom<string>(isAddress)), v.maxLength(entryLimits.addresses), v.readonly()),
  home: v.string(),
  /** `returned` has outlasted a restart or an absence. Any other peer has `left` in order, or was last seen `running`. */
  standing: v.picklist(['returned', 'running', 'left']),
  startedAt: v.number(),
  incarnation: v.number(),
});
export type KnownPeer = Readonly<v.InferOutput<typeof knownPeerSchema>>;

export interface Sighting extends Pick<MemberInfo, 'addresses' | 'home' | 'startedAt' | 'incarnation'> {
  readonly id: NodeId;
  readonly state: MemberState;
}

/** The levels at which peers share room and dials. */
const levels = ['standing', 'home'] as const;

const essenceOf = (peer: KnownPeer | undefined): string =>
  JSON.stringify([peer?.addresses, peer?.home, peer?.standing]);

export class KnownPeers {
  /** The one whose state has changed longest ago comes first. */
  readonly #peers = new Map<NodeId, KnownPeer>();
  /** The number of each peer's latest dial. */
  readonly #turns = new Map<NodeId, number>();
  #dials = 0;

  constructor(stored: readonly KnownPeer[] = []) {
    for (const peer of stored.slice(-maxKnownPeers)) this.#peers.set(peer.id, peer);
  }

  get(id: NodeId): KnownPeer | undefined {
    return this.#peers.get(id);
  }

  all(): KnownPeer[] {
    return [...this.#peers.values()];
  }

  /** Records a change of a member. Returns true if that is worth a write to the disk. */
  note(member: Sighting, previous: MemberState | undefined, isPresent: (id: NodeId) => boolean): boolean {
    const { id, home = '', state, startedAt, incarnation } = member;
    const before = this.#peers.get(id);
    // In a mesh with more members than fit, each new report of their capacity would replace a peer.
    if (before === undefined && previous === state) return false;
    // A node that was away may pass on an older entry.
    if (before !== undefined && incarnation < before.incarnation) return false;
    // A peer that can be reached through a relay is found through that relay.
    const addresses = directOnes(member.addresses);
    if (addresses.length === 0) return this.forget(id);
    const hasRestarted = before !== undefined && before.startedAt !== startedAt;
    const hasReturned =
      before?.standing === 'returned' || hasRestarted || (previous === 'removed' && state === 'alive');
    const lastSeen = state === 'left' ? 'left' : 'running';
    const peer = {
      id,
      addresses,
      home,
      standing: hasReturned ? 'returned' : lastSeen,
      startedAt,
      incarnation,
    } as const;
    if (previous !== state) this.#peers.delete(id);
    this.#peers.set(id, peer);
    if (this.#peers.size > maxKnownPeers) this.forget(this.#mostDispensable(isPresent).id);
    return essenceOf(before) !== essenceOf(peer);
  }

  /** Returns whether the peer was known. */
  forget(id: NodeId): boolean {
    this.#turns.delete(id);
    return this.#peers.delete(id);
  }

  /**
   * Returns the peer whose turn it is, among at least one. `draw` returns a whole number below its argument. It chooses
   * among those that were never dialled, so that the members of a mesh do not all dial the same one.
   */
  takeTurn(absent: readonly KnownPeer[], draw: (count: number) => number): KnownPeer {
    const lastTurn = (peers: readonly KnownPeer[]): number =>
      Math.max(...peers.map(({ id }) => this.#turns.get(id) ?? 0));
    let among = absent;
    for (const level of [...levels, 'id'] as const) {
      const due = leastOf(groupsOf(among, level), lastTurn);
      among = due[draw(due.length)] as KnownPeer[];
    }
    const peer = among[0] as KnownPeer;
    this.#turns.set(peer.id, ++this.#dials);
    return peer;
  }

  #mostDispensable(isPresent: (id: NodeId) => boolean): KnownPeer {
    let crowd = this.all();
    for (const level of levels) {
      const largest = new Set(leastOf(groupsOf(crowd, level), ({ length }) => -length).flat());
      crowd = crowd.filter((peer) => largest.has(peer));
    }
    return crowd.find(({ id }) => !isPresent(id)) ?? (crowd[0] as KnownPeer);
  }
}

const groupsOf = (peers: readonly KnownPeer[], level: keyof KnownPeer): KnownPeer[][] => [
  ...Map.groupBy(peers, (peer) => peer[level]).values(),
];

/** Returns all items that have the least measure. */
function leastOf<T>(items: readonly T[], measure: (item: T) => number): T[] {
  const least = Math.min(...items.map(measure));
  return items.filter((item) => measure(item) === least);
}
