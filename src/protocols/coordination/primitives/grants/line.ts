/**
 * Decides which claims on paths conflict, and which is next.
 *
 * A claim waits for overlapping claims that are held or are ahead of it in the queue. So small claims never starve a
 * large one. Claims of one owner never conflict. They also overtake claims that wait for that owner, because queueing
 * behind those would deadlock.
 */

import { overlap, type Pattern } from '../../../../base/checks/path-patterns.ts';
import { byText, Sorted } from '../../../../base/collections/sorted.ts';
import type { PathSet } from './path-set.ts';

export interface InLine {
  readonly pathSet: PathSet | undefined;
  /** 0 while waiting. */
  readonly token: number;
  /** Higher than that of each claim that came before it. */
  readonly place: number;
}

const patternsOf = ({ pathSet }: InLine): readonly Pattern[] => pathSet?.patterns ?? [];
const sizeOf = ({ pathSet }: InLine): number => pathSet?.size ?? 0;
const isSameOwner = (one: InLine, other: InLine): boolean => one.pathSet?.owner === other.pathSet?.owner;
const order = (one: InLine, other: InLine): number =>
  Number(one.token === 0) - Number(other.token === 0) || one.token - other.token || one.place - other.place;

export class ClaimLine<T extends InLine> {
  readonly #all = new Set<T>();
  /** Claims indexed by the leading folders of their patterns. */
  readonly #byHead = new Map<string, Set<T>>();
  readonly #heads = new Sorted(byText);
  readonly #byOwner = new Map<string | undefined, Set<T>>();
  /** The accumulated cost of comparisons. It depends only on the state, not on the order of these sets. */
  effort = 0;

  add(claim: T): void {
    this.#all.add(claim);
    addTo(this.#byOwner, claim.pathSet?.owner, claim);
    for (const { head } of patternsOf(claim)) {
      this.#heads.add(head);
      addTo(this.#byHead, head, claim);
    }
  }

  delete(claim: T): void {
    this.#all.delete(claim);
    deleteFrom(this.#byOwner, claim.pathSet?.owner, claim);
    for (const { head } of patternsOf(claim)) {
      if (deleteFrom(this.#byHead, head, claim)) this.#heads.delete(head);
    }
  }

  /** Returns the claims that overlap the patterns: first the holders, then the waiters in queue order. */
  meeting(patterns: readonly Pattern[]): T[] {
    return [...this.#near(patterns)].filter((claim) => overlap(patternsOf(claim), patterns)).sort(order);
  }

  /** Returns a claim that this one must wait for, preferring a holder. */
  obstacleOf(claim: T): T | undefined {
    const near = this.#near(patternsOf(claim));
    const first = firstBefore(claim, near);
    if (first === undefined || first.token > 0) return first;
    const others = [...(this.#byOwner.get(claim.pathSet?.owner) ?? [])].filter((other) => other !== claim);
    if (others.length === 0) return first;
    for (const passed of this.#waitingFor(others, claim)) near.delete(passed);
    return firstBefore(claim, near);
  }

  /** Returns the claims ahead of `claim` that wait, directly or indirectly, for its owner's other claims. */
  #waitingFor(others: readonly T[], claim: T): ReadonlySet<T> {
    const found = new Set<T>();
    // One pass in queue order is enough, because a claim waits only for those ahead of it.
    for (const waiter of this.#all) {
      if (waiter.token !== 0 || order(waiter, claim) >= 0 || isSameOwner(waiter, claim)) continue;
      const waits = (other: T): boolean => isBefore(other, waiter);
      const isNext = others.some(waits);
      this.effort += (8 + sizeOf(waiter)) * (others.length + (isNext ? 0 : found.size));
      if (isNext || found.values().some(waits)) found.add(waiter);
    }
    return found;
  }

  /** Returns the claims that may overlap the patterns. */
  #near(patterns: readonly Pattern[]): Set<T> {
    const near = new Set<T>();
    for (const pattern of patterns) {
      for (const head of this.#headsNear(pattern)) for (const claim of this.#byHead.get(head) ?? []) near.add(claim);
    }
    const size = patterns.reduce((sum, pattern) => sum + pattern.size, 8);
    for (const claim of near) this.effort += size + sizeOf(claim);
    return near;
  }

  /** Yields the heads of patterns that may overlap this one. */
  *#headsNear({ head }: Pattern): Generator<string> {
    yield '';
    for (let end = head.indexOf('/'); end >= 0; end = head.indexOf('/', end + 1)) yield head.slice(0, end + 1);
    for (const longer of this.#heads.from(head, head)) {
      if (!longer.startsWith(head)) return;
      yield longer;
    }
  }
}

/** Returns true if `other` directly blocks `claim`. */
const isBefore = <T extends InLine>(other: T, claim: T): boolean =>
  order(other, claim) < 0 && !isSameOwner(other, claim) && overlap(patternsOf(other), patternsOf(claim));

function firstBefore<T extends InLine>(claim: T, near: Iterable<T>): T | undefined {
  let first: T | undefined;
  for (const other of near)
    if ((first === undefined || order(other, first) < 0) && isBefore(other, claim)) first = other;
  return first;
}

function addTo<K, T>(sets: Map<K, Set<T>>, key: K, item: T): void {
  sets.set(key, (sets.get(key) ?? new Set()).add(item));
}

/** Deletes an item. Returns true if it was the last one under this key. */
function deleteFrom<K, T>(sets: Map<K, Set<T>>, key: K, item: T): boolean {
  const items = sets.get(key);
  items?.delete(item);
  return items?.size === 0 && sets.delete(key);
}
