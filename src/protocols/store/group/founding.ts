/**
 * Decides whether this node may found the group of validators. Pure.
 *
 * Intuition: a host with an empty disk cannot tell a new mesh from one whose other hosts are down. So it founds only
 * when a majority of the hosts in its bootstrap list has confirmed that it knows no group, and the others have had
 * one turn to object.
 *
 * Invariants:
 * - A confirmation is a promise. While it lasts, the host confirms no other candidate, and does not stand itself.
 * - A host confirms only hosts of its own list. So a worker that was given one address never founds.
 * - A candidate proposes its group to the hosts that confirmed, and learns it back from them. So it never decides in a
 *   group that no other host knows, even if it is cut off at that moment.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';

/** An address of the bootstrap list, and the node that answers there, if one does. */
export interface ListedAddress {
  readonly address: string;
  readonly peer: NodeId | undefined;
}

/** What a node that knows no validators waits for. */
export interface FoundingStatus {
  /** The number of listed hosts, with this one. */
  readonly hosts: number;
  /** How many of them, with this one, must confirm that they know no validators. */
  readonly needed: number;
  /** The listed addresses from which no confirmation has come. */
  readonly waitingFor: readonly string[];
}

export type FoundingStep =
  | { readonly kind: 'wait' }
  /** Ask these hosts to confirm. */
  | { readonly kind: 'ask'; readonly peers: readonly NodeId[] }
  /** Propose the group to these hosts. If there are none, this is the only host, and it founds the group itself. */
  | { readonly kind: 'propose'; readonly peers: readonly NodeId[] };

/** How long a host keeps its promise. A candidate counts on it for half of that, from when it asked. */
export const promiseMs = 10_000;
/** How long a host lets each earlier host of the list go first, so that the first one usually founds. */
const turnMs = 3_000;
const maxTurns = 3;

export class Founding {
  readonly #self: NodeId;
  #promise: { readonly to: NodeId; readonly until: number } | undefined;
  /** The hosts that have confirmed, and when each was asked. */
  readonly #confirmed = new Map<NodeId, number>();
  /** Since when a majority of the hosts has been reachable. */
  #reachableSince: number | undefined;
  #isCandidate = false;

  constructor(self: NodeId) {
    this.#self = self;
  }

  /** Returns what this node should do next as a candidate. `now` is monotonic. */
  step(list: readonly ListedAddress[], now: number): FoundingStep {
    const { hosts, needed, peers } = this.#hostsIn(list);
    const isReachable = peers.length + 1 >= needed;
    this.#reachableSince = isReachable ? (this.#reachableSince ?? now) : undefined;
    const rank = list.findIndex(({ peer }) => peer === this.#self);
    const turns = needed === 1 ? 0 : Math.min(rank < 0 ? maxTurns : rank, maxTurns);
    const dueForMs = now - (this.#reachableSince ?? Number.POSITIVE_INFINITY) - turns * turnMs;
    this.#isCandidate = dueForMs >= 0 && (this.#promisedTo(now) ?? this.#self) === this.#self;
    if (!this.#isCandidate) return { kind: 'wait' };
    const confirmed = peers.filter((peer) => this.#hasConfirmed(peer, now));
    // Of hosts that start together, the one that has data to load tends to answer last.
    if (confirmed.length + 1 < (dueForMs < turnMs ? hosts : needed)) return { kind: 'ask', peers };
    this.#promise = { to: this.#self, until: now + promiseMs };
    return { kind: 'propose', peers: confirmed };
  }

  /** Returns true if this node confirms the candidate. Of two that stand at once, the lower id goes on. */
  onAsked(candidate: NodeId, list: readonly ListedAddress[], now: number): boolean {
    if (!list.some(({ peer }) => peer === candidate)) return false;
    if ((this.#promisedTo(now) ?? candidate) !== candidate) return false;
    if (this.#isCandidate && this.#self < candidate) return false;
    this.#isCandidate = false;
    this.#promise = { to: candidate, until: now + promiseMs };
    return true;
  }

  /** Records the answer to the question that this node sent at `askedAt`. Call it only for listed hosts. */
  onConfirmed(peer: NodeId, askedAt: number, now: number): void {
    if (askedAt <= now) this.#confirmed.set(peer, askedAt);
  }

  /** Returns true if this node accepts the group that the candidate proposes. */
  onProposed(candidate: NodeId, now: number): boolean {
    if (this.#promisedTo(now) !== candidate) return false;
    this.#promise = { to: candidate, until: now + promiseMs };
    return true;
  }

  status(list: readonly ListedAddress[], now: number): FoundingStatus {
    const { hosts, needed, others } = this.#hostsIn(list);
    const silent = others.filter(({ peer }) => peer === undefined || !this.#hasConfirmed(peer, now));
    return { hosts, needed, waitingFor: silent.map(({ address }) => address) };
  }

  #promisedTo(now: number): NodeId | undefined {
    return this.#promise !== undefined && now < this.#promise.until ? this.#promise.to : undefined;
  }

  #hasConfirmed(peer: NodeId, now: number): boolean {
    return now - (this.#confirmed.get(peer) ?? Number.NEGATIVE_INFINITY) < promiseMs / 2;
  }

  /**
   * Counts the hosts: this one, each node that answers, and each address where none does. A second name that leads to
   * this node counts as a silent host, because the name of a service leads to whichever of its hosts are running.
   */
  #hostsIn(list: readonly ListedAddress[]): Hosts {
    const own = list.find(({ peer }) => peer === this.#self);
    const others = list.filter((one) => one.peer !== this.#self || (one !== own && one.address.startsWith('/dns')));
    const answering = others.flatMap(({ peer }) => (peer === undefined || peer === this.#self ? [] : [peer]));
    const peers = [...new Set(answering)];
    const hosts = 1 + peers.length + others.length - answering.length;
    return { hosts, needed: Math.floor(hosts / 2) + 1, peers, others };
  }
}

interface Hosts {
  readonly hosts: number;
  readonly needed: number;
  /** The other hosts that answer. */
  readonly peers: readonly NodeId[];
  /** The addresses that stand for other hosts. */
  readonly others: readonly ListedAddress[];
}

/** Says in words what a node waits for. */
export function describeFounding({ hosts, needed, waitingFor }: FoundingStatus): string {
  return `the mesh is founded when ${needed} of its ${hosts} hosts have confirmed that they know no validators, and this node waits for ${waitingFor.join(', ') || 'another host to found it'}`;
}
