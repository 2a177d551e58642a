/**
 * The spec: the replicated record of a supervised agent, and the order that selects the current one. Pure.
 *
 * Intuition: the node that runs an agent writes a spec to its own feed, with the state that the agent saved last, or a
 * reference to it. Every node has a copy of every feed. When the host is lost, any other node can restart the agent.
 *
 * Invariants: nodes with the same entries select the same spec of an id, in whatever order the entries arrived.
 * `term` rises whenever a new run replaces the current one. This order selects the run only. The lineage selects the
 * state (`version-vector.ts`).
 */

import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { deletedAt, includes, maxStateBytes, type Saved, voids } from '../../shared/states/version-vector.ts';
import { encodeInline } from '../saves/inline.ts';

/** `unwanted`: its parent ended, its kind no longer declares it, or the caller that started it gave up. */
export type Ending = 'stopped' | 'done' | 'failed' | 'unwanted';

export interface Spec extends Saved {
  readonly kind: string;
  readonly input: Value;
  /** Refers to the input, if that has left the spec to make room in the feed. */
  readonly storedInput?: ValueReference | undefined;
  /** Equal to `savedAt` once the agent has ended and the validators keep its state. */
  readonly archivedAt: number;
  /** A strong run has taken the agent's record. So the validators may have later states, and no run starts without asking. */
  readonly isRecorded: boolean;
  /** Takes the place of `born` in the claims of saves, if the state comes from before this node knew the agent. */
  readonly origin?: number | undefined;
  /** Timestamp of the agent's first start. */
  readonly born: number;
  readonly term: number;
  /**
   * Set on a substitute, a run placed by the smaller side of a partition: the term of the run that it substitutes for.
   * When the partition heals, the substitute ends.
   */
  readonly aside: number | undefined;
  /** Timestamp of this write. */
  readonly at: number;
  /** `at` of the last spec of the run on the previous host. */
  readonly from: number;
  /** The node that runs or will run the agent; undefined while no node fits, and after the agent has ended. */
  readonly host: NodeId | undefined;
  /** The run has begun. */
  readonly hasBegun: boolean;
  /** The host cannot begin the run yet, for the reason in `error`. */
  readonly isWaiting: boolean;
  /** At least one run has begun since the agent was started. */
  readonly hasWorked: boolean;
  readonly ending: Ending | undefined;
  /** Consecutive failures. A long enough run resets the count. */
  readonly failures: number;
  /** Nodes on which those failures happened, not counting the first failure. */
  readonly avoid: readonly NodeId[];
  /** The last error. */
  readonly error: string | undefined;
  /** What the last run threw, as an encoded `Thrown`, once the agent has failed for good. */
  readonly failure?: Uint8Array | undefined;
  /** The agent ends when this parent agent ends. */
  readonly parent: string | undefined;
  /** The only zone in which the agent may run. */
  readonly zone: string | undefined;
  /** Its kind declares it (`count`, `perZone` or `onEveryNode`); no caller started it. */
  readonly isDeclared: boolean;
  /** The agent never moves, and ends with its node. */
  readonly isPinned: boolean;
  /** The target of a requested move, which the host carries out. */
  readonly next: NodeId | undefined;
}

/** A spec and the node that wrote it. */
export interface WrittenSpec {
  readonly author: NodeId;
  readonly spec: Spec;
}

/** The fields that a caller sets when it starts an agent. */
export type WantedSpec = Pick<Spec, 'kind'> & Partial<Spec>;

/**
 * A term has three parts. A start after the agent has ended begins a new life. Within a life, each change of host
 * begins a new range. On one host, each restart adds one. So restarts on a cut-off node never outrank a takeover.
 */
const termsPerHost = 2 ** 8;
const termsPerLife = 2 ** 24;
/** Returns the term of the next run on the same host. */
export const nextRun = (term: number): number => term + 1;
/** Returns the first term of the next host. */
export const nextHostTerm = (term: number): number => (Math.floor(term / termsPerHost) + 1) * termsPerHost;
/** Returns whether this is the first run since the agent came to its host. */
export const isFirstRunThere = ({ term }: Spec): boolean => term % termsPerHost === 0;
export const lifeOf = ({ term }: Spec): number => Math.floor(term / termsPerLife);

/** Clears the fields that an ended agent does not need. */
export const over = { host: undefined, next: undefined, input: undefined, storedInput: undefined } as const;

/** Returns the first spec of a new life. It inherits the state of `former`, the last spec of the previous life. */
export function freshSpec(former: Spec | undefined, wanted: WantedSpec, now: number): Spec {
  return {
    born: former?.born ?? now,
    term: former === undefined ? 0 : (lifeOf(former) + 1) * termsPerLife,
    at: now,
    from: former?.at ?? 0,
    state: former?.kind === wanted.kind ? former.state : undefined,
    stored: former?.kind === wanted.kind ? former.stored : undefined,
    savedAt: former?.savedAt ?? 0,
    archivedAt: 0,
    isRecorded: former?.kind === wanted.kind && former.isRecorded,
    origin: former?.origin,
    isWaiting: false,
    lineage: former?.lineage,
    input: undefined,
    aside: undefined,
    host: undefined,
    hasBegun: false,
    hasWorked: false,
    next: undefined,
    ending: undefined,
    parent: undefined,
    zone: undefined,
    failures: 0,
    avoid: [],
    error: undefined,
    isDeclared: false,
    isPinned: false,
    ...wanted,
  };
}

/**
 * Returns the timestamp with which a run claims its id in the registry. The earliest claim wins there, so each run
 * claims slightly earlier than the run it replaces. A node that returns from a partition then loses to the new host.
 */
export const claimStamp = ({ born, term, aside }: Spec): number =>
  Math.max(0, aside === undefined ? born - 2 * term : born - 2 * aside + 1);

/** Returns the claim that the saves of a run have in their lineage. */
export const saveClaim = (spec: Spec): number => claimStamp({ ...spec, born: spec.origin ?? spec.born });

/** Returns an `origin` with which the saves of this agent outrank those that were made before it was born. */
export function originOf({ born, origin }: Spec, saves: readonly Saved[]): number | undefined {
  const claims = saves.flatMap(({ savedAt, lineage }) => (savedAt < born && lineage ? [lineage.claim] : []));
  return claims.some((claim) => claim < (origin ?? born)) ? Math.min(...claims) : origin;
}

/** Returns whether a host was ever chosen. Until then the spec is a request, which several callers may have made. */
export const isPlaced = ({ spec: { term, host } }: WrittenSpec): boolean => term > 0 || host !== undefined;

const hasEnded = ({ ending }: Spec): boolean => ending !== undefined;
const isOver = ({ ending }: Spec): boolean => ending !== undefined && ending !== 'failed';

/** Returns whether `a` outranks `b`. The registry resolves a conflict between two runs the same way. */
function isNewer(a: WrittenSpec, b: WrittenSpec): boolean {
  if (isPlaced(a) !== isPlaced(b)) return isPlaced(a);
  if (lifeOf(a.spec) !== lifeOf(b.spec)) return lifeOf(a.spec) > lifeOf(b.spec);
  // The node that stopped the agent may have missed later moves.
  if (isOver(a.spec) !== isOver(b.spec)) return isOver(a.spec);
  // The host may have saved again before it heard of the deletion.
  if (isOver(a.spec) && deletedAt(a.spec) !== deletedAt(b.spec)) return deletedAt(a.spec) > deletedAt(b.spec);
  const byClaim = claimStamp(a.spec) - claimStamp(b.spec);
  if (byClaim !== 0) return byClaim < 0;
  // All substitutes for one run have the same claim.
  if (a.spec.term !== b.spec.term) return a.spec.term > b.spec.term;
  if (hasEnded(a.spec) !== hasEnded(b.spec)) return hasEnded(a.spec);
  const host = a.spec.host ?? '~';
  const otherHost = b.spec.host ?? '~';
  if (host !== otherHost) return host < otherHost;
  if (a.spec.at !== b.spec.at) return a.spec.at > b.spec.at;
  // Other nodes may hold copies of the host's spec. Prefer the original.
  return a.author === a.spec.host || (b.author !== b.spec.host && a.author > b.author);
}

/** Returns the current spec. While the host of the highest-ranking spec is not live, a substitute takes its place. */
export function newestOf(
  written: Iterable<WrittenSpec>,
  isLive: (host: NodeId) => boolean = () => true,
): WrittenSpec | undefined {
  const all = [...written];
  const newest = first(all);
  if (newest?.spec.host === undefined || newest.spec.ending !== undefined || isLive(newest.spec.host)) return newest;
  const substitutes = all.filter(({ spec }) => spec.aside !== undefined && lifeOf(spec) === lifeOf(newest.spec));
  // A lost node cannot delete its substitute spec. One from before the host took over is stale.
  return first(substitutes.filter(({ author, spec }) => isLive(author) || spec.at > newest.spec.from)) ?? newest;
}

/** Returns the specs without those of an earlier agent that had the same id. */
export function ofLatestAgent(written: readonly WrittenSpec[]): readonly WrittenSpec[] {
  // A node that never received the spec of an ended agent may have started a new agent with the same id.
  const endedAt = Math.max(-1, ...written.map(({ spec }) => (spec.ending === undefined ? -1 : spec.at)));
  const since = written.filter(({ spec }) => spec.born > endedAt);
  return since.length > 0 ? since : written;
}

function first(written: readonly WrittenSpec[]): WrittenSpec | undefined {
  let newest: WrittenSpec | undefined;
  for (const each of ofLatestAgent(written)) if (newest === undefined || isNewer(each, newest)) newest = each;
  return newest;
}

/** Returns whether `other` has a state that the current spec must still take into account. */
export function isSibling(other: Spec, current: Spec): boolean {
  const isDropped = other.ending !== undefined && other.state === undefined && other.stored === undefined;
  if (other.kind !== current.kind || (isDropped && !voids(other, current)) || includes(current, other)) return false;
  // A forged state might not fit into the host's entry.
  return encodeInline(other.state ?? null).length <= maxStateBytes;
}

/** The most siblings that are kept. Further ones are found when these have been resolved. */
const maxSiblings = 4;

/** Returns a few of the siblings, none of which includes another. */
export function latestOf(siblings: readonly WrittenSpec[]): readonly WrittenSpec[] {
  let latest: readonly WrittenSpec[] = [];
  for (const { author, spec } of siblings) {
    if (latest.some((other) => includes(other.spec, spec))) continue;
    latest = [...latest.filter((other) => !includes(spec, other.spec)), { author, spec }].slice(0, maxSiblings);
  }
  return latest;
}
