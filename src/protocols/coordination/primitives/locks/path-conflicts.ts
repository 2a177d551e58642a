/**
 * Decides which claims on paths conflict, and which is next.
 *
 * A claim waits for overlapping claims that are held or are ahead of it in the queue. So small claims never starve a
 * large one. Claims of one owner never conflict. They also overtake claims that wait for that owner, because queueing
 * behind those would deadlock.
 */
import { overlap, type Pattern } from '../../../../base/checks/path-patterns.ts';
import type { LockEntry, LockReader } from './store.ts';

const patternsOf = ({ pathSet }: LockEntry): readonly Pattern[] => pathSet?.patterns ?? [];
const sizeOf = ({ pathSet }: LockEntry): number => pathSet?.size ?? 0;
const isSameOwner = (one: LockEntry, other: LockEntry): boolean => one.pathSet?.owner === other.pathSet?.owner;
const order = (one: LockEntry, other: LockEntry): number =>
  Number(one.token === 0) - Number(other.token === 0) || one.token - other.token || one.position - other.position;

/** The cost of one change in the machine, in units where comparing two short patterns costs 10. Measured. */
const costOfChange = 64;

export class PathConflicts {
  readonly #store: LockReader;
  #cost = 0;

  constructor(store: LockReader) {
    this.#store = store;
  }

  /** The cost of the comparisons so far, as a number of changes. It depends only on the state. */
  get work(): number {
    return Math.ceil(this.#cost / costOfChange);
  }

  /** Returns the claims that overlap the patterns: first the holders, then the waiters in queue order. */
  overlapping(patterns: readonly Pattern[]): LockEntry[] {
    return [...this.#near(patterns)].filter((claim) => overlap(patternsOf(claim), patterns)).sort(order);
  }

  /** Returns a claim that this one must wait for, preferring a holder. */
  blockerOf(claim: LockEntry): LockEntry | undefined {
    const near = this.#near(patternsOf(claim));
    const first = firstBlocking(claim, near);
    if (first === undefined || first.token > 0) return first;
    const others = [...this.#store.claimsOf(claim.pathSet?.owner ?? '')].filter((other) => other !== claim);
    if (others.length === 0) return first;
    for (const passed of this.#waitingFor(others, claim)) near.delete(passed);
    return firstBlocking(claim, near);
  }

  /** Returns the claims ahead of `claim` that wait, directly or indirectly, for its owner's other claims. */
  #waitingFor(others: readonly LockEntry[], claim: LockEntry): ReadonlySet<LockEntry> {
    const found = new Set<LockEntry>();
    // One pass in queue order is enough, because a claim waits only for those ahead of it.
    for (const waiter of this.#store.waiters(claim.name)) {
      if (order(waiter, claim) >= 0) break;
      if (isSameOwner(waiter, claim)) continue;
      const waits = (other: LockEntry): boolean => blocks(other, waiter);
      const isNext = others.some(waits);
      this.#cost += (8 + sizeOf(waiter)) * (others.length + (isNext ? 0 : found.size));
      if (isNext || found.values().some(waits)) found.add(waiter);
    }
    return found;
  }

  /** Returns the claims that may overlap the patterns. */
  #near(patterns: readonly Pattern[]): Set<LockEntry> {
    const near = new Set<LockEntry>();
    for (const { head } of patterns) for (const claim of this.#store.claimsNear(head)) near.add(claim);
    const size = patterns.reduce((sum, pattern) => sum + pattern.size, 8);
    for (const claim of near) this.#cost += size + sizeOf(claim);
    return near;
  }
}

/** Returns true if `other` directly blocks `claim`. */
const blocks = (other: LockEntry, claim: LockEntry): boolean =>
  order(other, claim) < 0 && !isSameOwner(other, claim) && overlap(patternsOf(other), patternsOf(claim));

function firstBlocking(claim: LockEntry, near: Iterable<LockEntry>): LockEntry | undefined {
  let first: LockEntry | undefined;
  for (const other of near) if ((first === undefined || order(other, first) < 0) && blocks(other, claim)) first = other;
  return first;
}
