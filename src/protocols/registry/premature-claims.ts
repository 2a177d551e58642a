/**
 * Postpones claims whose timestamps are too far in the future. They cannot be dropped: a node that receives them later
 * would accept them, and all nodes must converge. The feeds hold the entries themselves, which bounds this table.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { defaultMaxAheadMs, stampToMs } from '../../base/runtime/hlc.ts';
import type { AgentId } from '../../base/value.ts';

/** Bounds of the check interval. Each check scans all postponed claims, but the wall clock may jump at any time. */
const shortestSleepMs = 1_000;
const longestSleepMs = 60_000;

export class PrematureClaims {
  readonly #clock: Clock;
  readonly #onDue: (author: NodeId, ids: readonly AgentId[]) => void;
  /** When each claim is due, by author and id, in milliseconds since 1970 on the local wall clock. */
  readonly #claims = new Map<NodeId, Map<AgentId, number>>();
  /** Rings when a claim may be due. */
  readonly #alarm: Alarm;

  /** `onDue` receives the due claims of an author, after they have been removed from this table. */
  constructor(clock: Clock, onDue: (author: NodeId, ids: readonly AgentId[]) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#alarm = new Alarm(clock, () => this.#wake());
  }

  get size(): number {
    let size = 0;
    for (const claims of this.#claims.values()) size += claims.size;
    return size;
  }

  has(author: NodeId, id: AgentId): boolean {
    return this.#claims.get(author)?.has(id) === true;
  }

  add(author: NodeId, id: AgentId, claimedAt: number): void {
    const claims = this.#claims.get(author) ?? new Map<AgentId, number>();
    this.#claims.set(author, claims);
    claims.set(id, stampToMs(claimedAt) + 1 - defaultMaxAheadMs);
    if (this.#alarm.at === Number.POSITIVE_INFINITY) this.#sleep();
  }

  delete(author: NodeId, id: AgentId): void {
    const claims = this.#claims.get(author);
    if (claims?.delete(id) && claims.size === 0) this.#claims.delete(author);
  }

  forget(author: NodeId): void {
    this.#claims.delete(author);
  }

  clear(): void {
    this.#claims.clear();
    this.#alarm.cancel();
  }

  #sleep(): void {
    if (this.#claims.size === 0) return;
    let next = Number.POSITIVE_INFINITY;
    for (const claims of this.#claims.values()) for (const dueAt of claims.values()) next = Math.min(next, dueAt);
    const delayMs = Math.min(Math.max(next - this.#clock.wallNow(), shortestSleepMs), longestSleepMs);
    this.#alarm.set(this.#clock.now() + delayMs);
  }

  #wake(): void {
    const now = this.#clock.wallNow();
    for (const [author, claims] of [...this.#claims]) {
      const due = [...claims].filter(([, dueAt]) => dueAt <= now).map(([id]) => id);
      for (const id of due) this.delete(author, id);
      if (due.length > 0) this.#onDue(author, due);
    }
    if (this.#alarm.at === Number.POSITIVE_INFINITY) this.#sleep();
  }
}
