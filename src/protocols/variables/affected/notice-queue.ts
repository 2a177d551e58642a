/**
 * The pending notices of one variable for one agent. Pure.
 *
 * The head is removed only when the agent acknowledges it, so notices arrive in order and at least once. Two kinds of
 * notice share the queue, so that neither overtakes the other: those that this node sends because the agent is assigned
 * to it (`owed`), and those that a caller waits for (`waiters`). A notice that is no longer either is dropped.
 *
 * Invariants:
 * - Versions strictly increase over the lifetime of the queue.
 * - At most `limit` notices are pending. Each evicted notice is counted in `skipped` of the next one.
 * - Every waiter is settled once.
 * - A notice in flight is neither changed nor evicted.
 */
import type { Value } from '../../../base/value.ts';
import type { VariableNotice } from '../variables.ts';

export interface ValueChange {
  readonly value: Value;
  readonly agreed: boolean;
  /** The timestamp of the agreement (`Agreed.at`), if the value is agreed. Used to deduplicate notices. */
  readonly at?: number | undefined;
}

/** Called once: with undefined if the agent acknowledged, and otherwise with the reason. */
export type Settle = (reason: string | undefined) => void;

interface Entry {
  readonly news: ValueChange;
  readonly version: number;
  skipped: number;
  owed: boolean;
  state: 'waiting' | 'acknowledged' | 'dropped';
  readonly waiters: Set<Settle>;
}

export class NoticeQueue {
  readonly #variable: string;
  readonly #limit: number;
  #entries: Entry[] = [];
  #sending = false;
  /** The last queued entry. Cleared when another node may have notified the agent since. */
  #last: Entry | undefined;
  #version = 0;
  /** The number of skipped notices to report in the next queued notice. */
  #skipped = 0;

  constructor(variable: string, limit: number) {
    this.#variable = variable;
    this.#limit = limit;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Queues a notice that this node owes, unless it repeats the last queued agreement. */
  enqueue(news: ValueChange, stamp: number): void {
    const same = this.#sameAgreement(news);
    if (same === undefined) this.#push(news, stamp, true);
    else if (same.state === 'waiting') same.owed = true;
  }

  /** Queues a notice for a waiting caller. Returns a function that cancels the wait, and drops it unless it is owed. */
  wait(news: ValueChange, stamp: number, settle: Settle): () => void {
    const same = this.#sameAgreement(news);
    if (same?.state === 'acknowledged') {
      settle(undefined);
      return () => undefined;
    }
    const entry = same ?? this.#push(news, stamp, false);
    if (entry.state !== 'waiting') return () => undefined;
    entry.waiters.add(settle);
    return () => {
      entry.waiters.delete(settle);
      this.#dropIfUnwanted(entry);
    };
  }

  /** Marks the head as in flight and returns it. Returns undefined if the queue is empty or a notice is in flight. */
  begin(): { readonly news: ValueChange; readonly notice: VariableNotice } | undefined {
    const head = this.#entries[0];
    if (head === undefined || this.#sending) return undefined;
    this.#sending = true;
    const { news, version, skipped } = head;
    const { value, agreed } = news;
    return { news, notice: { variable: this.#variable, value, version, agreed, skipped } };
  }

  acknowledged(): void {
    this.#sending = false;
    const head = this.#entries.shift();
    if (head !== undefined) settleAll(head, 'acknowledged', undefined);
  }

  /** Records that the notice in flight failed. It remains the head while it is owed or awaited. */
  failed(): void {
    this.#sending = false;
    const head = this.#entries[0];
    if (head !== undefined) this.#dropIfUnwanted(head);
  }

  /** Abandons the notice in flight, and counts it as skipped. */
  skip(reason: string): void {
    this.#sending = false;
    this.#pushOut(0, reason);
  }

  /** Hands the agent over to another node. Keeps only the notices that a local caller waits for. */
  release(): void {
    this.#last = undefined;
    for (const entry of [...this.#entries]) {
      entry.owed = false;
      this.#dropIfUnwanted(entry);
    }
  }

  abandon(reason: string): void {
    const entries = this.#entries;
    this.#entries = [];
    this.#sending = false;
    this.#last = undefined;
    for (const entry of entries) settleAll(entry, 'dropped', reason);
  }

  #sameAgreement({ at }: ValueChange): Entry | undefined {
    const last = this.#last;
    return at !== undefined && last?.news.at === at && last.state !== 'dropped' ? last : undefined;
  }

  #push(news: ValueChange, stamp: number, owed: boolean): Entry {
    this.#version = Math.max(this.#version + 1, stamp);
    const entry: Entry = {
      news,
      version: this.#version,
      skipped: this.#skipped,
      owed,
      state: 'waiting',
      waiters: new Set(),
    };
    this.#skipped = 0;
    this.#entries.push(entry);
    this.#last = entry;
    if (this.#entries.length > this.#limit) {
      this.#pushOut(this.#sending ? 1 : 0, `it was dropped: ${this.#limit} later notices wait for this agent`);
    }
    return entry;
  }

  #pushOut(index: number, reason: string): void {
    const [out] = this.#entries.splice(index, 1);
    if (out === undefined) return;
    this.#countSkipped(index, out.skipped + 1);
    settleAll(out, 'dropped', reason);
  }

  /** Adds `count` skipped notices to the notice at `index`, or to the next one queued. */
  #countSkipped(index: number, count: number): void {
    const next = this.#entries[index];
    if (next === undefined) this.#skipped += count;
    else next.skipped += count;
  }

  #dropIfUnwanted(entry: Entry): void {
    if (entry.owed || entry.waiters.size > 0) return;
    const index = this.#entries.indexOf(entry);
    // A notice in flight is dropped only when it has failed.
    if (index < 0 || (index === 0 && this.#sending)) return;
    this.#entries.splice(index, 1);
    this.#countSkipped(index, entry.skipped);
    entry.state = 'dropped';
  }
}

function settleAll(entry: Entry, state: 'acknowledged' | 'dropped', reason: string | undefined): void {
  entry.state = state;
  const waiters = [...entry.waiters];
  entry.waiters.clear();
  for (const settle of waiters) settle(reason);
}
