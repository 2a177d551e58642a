/**
 * Deduplicates calls by idempotency key. A repeat joins the run in progress, or receives the outcome of the finished
 * run. Keys are scoped to a caller node and an agent, so callers cannot read each other's replies. Pure.
 *
 * The window limits the total entries, the entries per caller, and the bytes of outcomes. Running entries are never
 * evicted, because a repeat would then run twice. If a caller has only running entries, its next key is rejected. A
 * repeat runs again if it arrives after `dedupMs`, or after newer keys have evicted its entry.
 */

import type { MessagingLimits } from './limits.ts';

type DedupLimits = Pick<MessagingLimits, 'dedupMs' | 'dedupEntries' | 'dedupEntriesPerCaller' | 'dedupBytes'>;

export interface DedupEntry<Run, Outcome> {
  readonly caller: string;
  readonly key: string;
  /** Cleared when the run ends, because it retains the message. */
  run: Run | undefined;
  outcome: Outcome | undefined;
  bytes: number;
  settledAt: number;
}

export type DedupAnswer<Run, Outcome> =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'running'; readonly run: Run }
  | { readonly kind: 'settled'; readonly outcome: Outcome };

export class DedupWindow<Run, Outcome> {
  readonly #limits: DedupLimits;
  /** The entries of each caller, in order of arrival. An entry moves to the end when it is settled. */
  readonly #callers = new Map<string, Map<string, DedupEntry<Run, Outcome>>>();
  /** Settled entries of all callers, oldest first. */
  readonly #settled = new Set<DedupEntry<Run, Outcome>>();
  #entries = 0;
  #bytes = 0;

  constructor(limits: DedupLimits) {
    this.#limits = limits;
  }

  get entries(): number {
    return this.#entries;
  }

  get bytes(): number {
    return this.#bytes;
  }

  find(caller: string, key: string, now: number): DedupAnswer<Run, Outcome> {
    this.#expire(now);
    const entry = this.#callers.get(caller)?.get(key);
    if (entry === undefined) return { kind: 'unknown' };
    if (entry.outcome !== undefined) return { kind: 'settled', outcome: entry.outcome };
    return { kind: 'running', run: entry.run as Run };
  }

  /** Records a new run for a key that `find` reported as unknown. Returns undefined if the window is full. */
  begin(caller: string, key: string, run: Run): DedupEntry<Run, Outcome> | undefined {
    const own = this.#callers.get(caller);
    if (own !== undefined && own.size >= this.#limits.dedupEntriesPerCaller && !this.#forgetOldest(own.values()))
      return undefined;
    if (this.#entries >= this.#limits.dedupEntries && !this.#forgetOldest(this.#settled)) return undefined;
    const entry: DedupEntry<Run, Outcome> = { caller, key, run, outcome: undefined, bytes: 0, settledAt: 0 };
    this.#callers.getOrInsertComputed(caller, () => new Map()).set(key, entry);
    this.#entries += 1;
    return entry;
  }

  /** Stores the outcome of a run for later repeats. Each entry is settled or abandoned once. */
  settle(entry: DedupEntry<Run, Outcome>, outcome: Outcome, bytes: number, now: number): void {
    if (!this.#holds(entry) || entry.outcome !== undefined) return;
    if (bytes > this.#limits.dedupBytes) {
      this.#remove(entry);
      return;
    }
    entry.outcome = outcome;
    entry.run = undefined;
    entry.bytes = bytes;
    entry.settledAt = now;
    const own = this.#callers.get(entry.caller);
    own?.delete(entry.key);
    own?.set(entry.key, entry);
    this.#settled.add(entry);
    this.#bytes += bytes;
    while (this.#bytes > this.#limits.dedupBytes) this.#forgetOldest(this.#settled);
  }

  /**
   * Removes a run that never started (rejected, or expired in the queue), so that a repeat counts as a first attempt.
   */
  abandon(entry: DedupEntry<Run, Outcome>): void {
    if (this.#holds(entry)) this.#remove(entry);
  }

  #holds(entry: DedupEntry<Run, Outcome>): boolean {
    return this.#callers.get(entry.caller)?.get(entry.key) === entry;
  }

  #expire(now: number): void {
    for (const entry of this.#settled) {
      if (now - entry.settledAt < this.#limits.dedupMs) return;
      this.#remove(entry);
    }
  }

  #forgetOldest(entries: Iterable<DedupEntry<Run, Outcome>>): boolean {
    for (const entry of entries) {
      if (entry.outcome === undefined) continue;
      this.#remove(entry);
      return true;
    }
    return false;
  }

  #remove(entry: DedupEntry<Run, Outcome>): void {
    const own = this.#callers.get(entry.caller);
    if (own?.delete(entry.key) !== true) return;
    if (own.size === 0) this.#callers.delete(entry.caller);
    this.#settled.delete(entry);
    this.#entries -= 1;
    this.#bytes -= entry.bytes;
  }
}
