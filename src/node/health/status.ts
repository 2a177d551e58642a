/** The result of `mesh.status()`: a plain, serialisable snapshot for logs, the command line and tests. */

import { keepNewest } from '../../base/collections/maps.ts';
import type { ErrorCode } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { storeNames } from '../../crdt/feeds/envelope.ts';
import { type Feeds, publicStoreName } from '../../crdt/feeds/feeds.ts';
import type { CoordinationStatus } from '../../protocols/coordination/coordination.ts';
import type { InfrastructureStatus } from '../../protocols/infrastructure/infrastructure.ts';
import type { Member, MemberState } from '../../protocols/membership/membership.ts';
import type { MailboxStatus } from '../../protocols/messaging/messaging.ts';
import type { VariableStatus } from '../../protocols/variables/variables.ts';

export interface PeerStatus {
  readonly id: NodeId;
  /** Undefined until the peer's membership entry has arrived. */
  readonly name: string | undefined;
  readonly state: MemberState | 'unknown';
  readonly zone: string | undefined;
  /** The smoothed round-trip time in milliseconds, if measured. */
  readonly rttMs: number | undefined;
}

export interface FeedStatus {
  readonly author: NodeId;
  /** `members`, `registry`, `variables`, or `counters` for supervised agents, breakers, limits and monitors. */
  readonly store: string;
  readonly epoch: number;
  readonly seq: number;
  readonly entries: number;
}

export interface MeshStatus {
  readonly mode: 'local' | 'cluster' | 'hybrid';
  readonly state: 'running' | 'stopping' | 'stopped';
  /** Name of the mesh. */
  readonly mesh: string;
  /**
   * The id against which outsiders verify exported rounds: that of the root's group of validators, once it is known.
   * It outlasts changes of validators. A restore or recovery gives the mesh a new one.
   */
  readonly meshId?: string | undefined;
  readonly id: NodeId;
  /** Name of this node. */
  readonly name: string;
  readonly zone: string;
  /** The home that this node belongs to, if it has one. That of a hybrid node is its zone. */
  readonly home?: string;
  /** The directory of this node's identity and validator log. Undefined if the node persists nothing. */
  readonly dataDir: string | undefined;
  /**
   * Only in a page that has a data directory: whether the browser has agreed to keep it when its disk runs low. It is
   * `'asked'` until the browser or its user answers.
   */
  readonly persistence?: 'asked' | 'granted' | 'denied' | undefined;
  /** Whether other nodes of this user on this machine join this one without being given an address. */
  readonly discoverable: boolean;
  /** Version of the quorate package. */
  readonly version: string;
  /** The option `release`: the version of the application. */
  readonly release?: string;
  /** The wall-clock time of the start, in milliseconds since 1970. */
  readonly startedAt: number;
  /** Multiaddrs that other nodes can use as `bootstrap`. */
  readonly addresses: readonly string[];
  /** The addresses at which the last attempt to join failed, and why. */
  readonly joinFailures: readonly { readonly address: string; readonly code: ErrorCode; readonly message: string }[];
  /**
   * The nodes that this one is connected to: about ten and the validators, or all members on a validator or in a small
   * mesh. If it is empty although there are other members, this node is cut off.
   */
  readonly peers: readonly PeerStatus[];
  /**
   * How many members are in each state, this node included. If one stays `suspect` or `unreachable`, `quorate members
   * --why NODE` says which nodes cannot reach it.
   */
  readonly members: Readonly<Record<MemberState, number>>;
  readonly agents: { readonly here: number; readonly total: number };
  readonly feeds: readonly FeedStatus[];
  readonly calls: {
    /** Calls sent by this node and not yet answered. If it keeps growing, an agent does not answer. */
    readonly pending: number;
    /** If `queued` keeps growing, there are too few agents, or a handler hangs. */
    readonly mailboxes: readonly MailboxStatus[];
    /** The calls since the start that this node retried, and that it rejected before they reached an agent. */
    readonly retried: number;
    readonly refused: number;
  };
  readonly lag: {
    /**
     * How late this process's timers fire, in milliseconds, as reported to the nodes that observe it. Below 100 is
     * normal. Above 400, something blocks the event loop.
     */
    readonly eventLoopMs: number;
    /** The number of neighbours whose feeds differ from this node's. It should fall to 0 when no node writes. */
    readonly feedsBehind: number;
  };
  /** The validators, and the state of this process's validator. */
  readonly coordination: CoordinationStatus;
  /** The variables that this process defined. */
  readonly variables: readonly VariableStatus[];
  /** The breakers, limits and monitors that this process created. */
  readonly infrastructure: InfrastructureStatus;
  /** Absent in a mesh without links. `site` is a site's own name, and `addresses` are where this node accepts links. */
  readonly links?: { readonly site: string | undefined; readonly addresses: readonly string[] };
  readonly traffic: { readonly bytesSent: number; readonly bytesReceived: number };
  /**
   * How often input from outside was refused, by reason. `unknown-epoch` and `not-a-member` are normal while the
   * validators change. `quorate doctor` explains the others.
   */
  readonly refused: Readonly<Record<string, number>>;
  /** The most recent refusals and their sources. */
  readonly lastRefused: readonly Refusal[];
}

export function peerStatus(id: NodeId, member: Member | undefined): PeerStatus {
  return { id, name: member?.name, state: member?.state ?? 'unknown', zone: member?.zone, rttMs: member?.rttMs };
}

export function feedStatus(feeds: Feeds): FeedStatus[] {
  return storeNames.flatMap((store) =>
    [...feeds.authors(store)].flatMap((author) => {
      const head = feeds.head(author, store);
      if (head === undefined) return [];
      const { epoch, seq } = head;
      return [{ author, store: publicStoreName(store), epoch, seq, entries: feeds.entries(author, store).size }];
    }),
  );
}

/** A recent refusal of remote input. */
export interface Refusal {
  readonly reason: string;
  /** The host that sent the input, if known. */
  readonly from: string | undefined;
  readonly times: number;
  /** The time of the latest occurrence, in milliseconds since 1970. */
  readonly at: number;
}

/** The number of recent refusals kept: about as many as an operator will read. */
const maxRemembered = 16;

/** The maximum number of distinct reasons. It must be bounded, because peers control some of the texts. */
const maxReasons = 256;

/** Counts refusals by reason. */
export class RefusalCounts {
  readonly #counts = new Map<string, number>();
  /** The recent refusals, oldest first. */
  readonly #last = new Map<string, Refusal>();
  readonly #clock: Pick<Clock, 'wallNow'>;

  constructor(clock: Pick<Clock, 'wallNow'>) {
    this.#clock = clock;
  }

  add(reason: string, from?: string): void {
    const about = `${from} ${reason}`;
    const times = (this.#last.get(about)?.times ?? 0) + 1;
    keepNewest(this.#last, about, { reason, from, times, at: this.#clock.wallNow() }, maxRemembered);
    const key = this.#counts.has(reason) || this.#counts.size < maxReasons ? reason : 'other';
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  last(): readonly Refusal[] {
    return [...this.#last.values()];
  }

  all(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }
}
