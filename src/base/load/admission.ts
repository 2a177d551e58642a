/**
 * Decides when new work may begin on a node, and when more of it is refused. Pure.
 *
 * Intuition: the cost of work is unknown, and comes long after its start. So the only signal is whether running work
 * *is behind*: much of it waits for the processor. Then almost nothing begins. Otherwise work begins at a rate that
 * keeps doubling, and is cut whenever the node falls behind again.
 *
 * Invariants:
 * - Work begins in the order of its arrival. What is queued is never refused.
 * - Running work holds no permit, and the rate is never zero. So no wait depends on the end of other work.
 * - Below `maxWaiting`, only a long queue that has stood for seconds refuses. A burst or a blocked loop makes none.
 */
import { type Backlog, leastRefusing, leastStandingMs, memoryMs, rateOf, trickle, waitMsOf } from './backlog.ts';

/** Begins the work. Returns false if it is no longer wanted, and so has cost nothing. */
export type Begin = () => boolean;

/** How long a person is asked to wait for work to begin, in milliseconds. */
export const userPatienceMs = 8_000;

/** A call with a subject comes from a person. */
export const patienceMsOf = (remainingMs: number, subject: string | undefined): number =>
  subject === undefined ? remainingMs : Math.min(remainingMs, userPatienceMs);

/** Starts in a second while the node is not behind. */
const [leastRate, mostRate] = [20, 50_000];
/** The most starts between two ticks, which bounds a turn of the event loop. */
const maxBurst = 512;
const doublingMs = 1_000;
const cut = 0.8;
/** One sign of being behind counts for this long. */
const behindMs = 100;
/** A tick counts for no more than this towards a standing queue. */
const longestTickMs = 250;

export class Admission {
  readonly #queue = new Set<Begin>();
  #rate = mostRate;
  #permits = maxBurst;
  /** The starts so far, each of which fades with `memoryMs`. */
  #recent = 0;
  #tickedAt: number;
  #behindAt = Number.NEGATIVE_INFINITY;
  #standingMs = 0;

  constructor(now: number) {
    this.#tickedAt = now;
  }

  get waiting(): number {
    return this.#queue.size;
  }

  /** Whether much new work has been waiting for seconds. */
  get isOverloaded(): boolean {
    return this.#standingMs >= leastStandingMs && this.#queue.size > 0;
  }

  /** How long work that arrives now would wait. */
  get waitMs(): number {
    return waitMsOf(this.#queue.size, this.#recent);
  }

  /** Whether ticks would change no decision. */
  get isAtRest(): boolean {
    return this.#queue.size === 0 && this.#rate === mostRate && this.#permits > maxBurst / 2;
  }

  isBehind(now: number): boolean {
    return now - this.#behindAt < behindMs;
  }

  onBehind(now: number): void {
    if (!this.isBehind(now)) {
      this.#rate = Math.max(leastRate, Math.min(cut * this.#rate, 2 * rateOf(this.#recent)));
      this.#permits = Math.min(this.#permits, 1);
    }
    this.#behindAt = now;
  }

  /** Returns true if new work may begin at once, and counts it. */
  tryBegin(): boolean {
    if (this.#queue.size > 0 || this.#permits < 1) return false;
    this.#count();
    return true;
  }

  get backlog(): Backlog {
    return { waiting: this.waiting, waitMs: this.waitMs, standingMs: this.#standingMs };
  }

  enqueue(begin: Begin): void {
    this.#queue.add(begin);
  }

  withdraw(begin: Begin): void {
    this.#queue.delete(begin);
  }

  /** Begins the work whose time has come. Call it often, unless `isAtRest`. */
  tick(now: number): void {
    const passedMs = now - this.#tickedAt;
    // In a long turn of the event loop, the last sign may be older than `behindMs`.
    const isBehind = this.isBehind(Math.max(this.#tickedAt, now - longestTickMs));
    this.#tickedAt = now;
    this.#recent *= Math.exp(-passedMs / memoryMs);
    if (this.#queue.size === 0 && now - this.#behindAt > memoryMs) this.#rate = mostRate;
    else if (!isBehind) this.#rate = Math.min(mostRate, this.#rate * 2 ** (passedMs / doublingMs));
    const rate = isBehind ? trickle : this.#rate;
    this.#permits = Math.min(this.#permits + (rate * passedMs) / 1_000, rate, maxBurst);
    for (const begin of this.#queue) {
      if (this.#permits < 1) break;
      this.#queue.delete(begin);
      if (begin()) this.#count();
    }
    if (this.#queue.size >= leastRefusing) this.#standingMs += Math.min(passedMs, longestTickMs);
    else if (this.#rate === mostRate) this.#standingMs = 0;
  }

  #count(): void {
    this.#permits -= 1;
    this.#recent += 1;
  }
}
