/**
 * Decides when new work may begin on a node, and when more of it is refused. It has no timers.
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
import type { Clock } from '../runtime/clock.ts';

export interface Backlog {
  readonly waiting: number;
  /** How long work that arrives now would wait. */
  readonly waitMs: number;
  /** For how long the queue has been long. */
  readonly standingMs: number;
}

/** The bound of a queue. A burst of half as many calls must fit with ease. */
export const maxWaiting = 100_000;
/** A queue that is shorter or younger refuses nothing. */
const leastRefusing = 256;
export const leastStandingMs = 2_000;
/** The time constant of a measured rate. */
const memoryMs = 3_000;
/** The starts in a second of a queue that hardly moves. */
const trickle = 2;
/** The wait may take this part of a caller's patience. The work needs the rest. */
const waitShare = 0.8;
const longestRetryMs = 30_000;

/** `recent` counts the starts so far, each of which fades with `memoryMs`. */
const rateOf = (recent: number): number => (1_000 * recent) / memoryMs;

const waitMsOf = (waiting: number, recent: number): number => (1_000 * waiting) / Math.max(trickle, rateOf(recent));

/** The backlog of work that must pass two queues. */
export const inSeries = (first: Backlog, second: Backlog | undefined): Backlog =>
  second === undefined
    ? first
    : {
        waiting: first.waiting + second.waiting,
        waitMs: first.waitMs + second.waitMs,
        standingMs: Math.max(first.standingMs, second.standingMs),
      };

/** Returns undefined if a caller with so much patience may queue, and otherwise when it should come back. */
export function retryAfterMsOf({ waiting, waitMs, standingMs }: Backlog, patienceMs: number): number | undefined {
  const isStanding = waiting >= leastRefusing && standingMs >= Math.max(leastStandingMs, patienceMs / 4);
  const isRefused = waiting >= maxWaiting || (isStanding && waitMs > waitShare * patienceMs);
  return isRefused ? Math.ceil(Math.min(waitMs, longestRetryMs)) : undefined;
}

/** Measures a queue that moves by itself. */
export class BacklogMeter {
  readonly #clock: Pick<Clock, 'now'>;
  #waiting = 0;
  /** As in `rateOf`, at `#servedAt`. */
  #recent = 0;
  #servedAt = Number.NEGATIVE_INFINITY;
  #longSince = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /** Undefined unless the queue is long. */
  get backlog(): Backlog | undefined {
    const waiting = this.#waiting;
    if (waiting < leastRefusing) return undefined;
    const now = this.#clock.now();
    return { waiting, waitMs: waitMsOf(waiting, this.#recentAt(now)), standingMs: now - this.#longSince };
  }

  onJoined(): void {
    if (++this.#waiting === leastRefusing) this.#longSince = this.#clock.now();
  }

  onDropped(): void {
    this.#waiting -= 1;
  }

  onServed(): void {
    const now = this.#clock.now();
    this.#waiting -= 1;
    this.#recent = this.#recentAt(now) + 1;
    this.#servedAt = now;
  }

  #recentAt(now: number): number {
    return this.#recent * Math.exp((this.#servedAt - now) / memoryMs);
  }
}

/** Begins the work. Returns false if it is no longer wanted, and so has cost nothing. */
export type Begin = () => boolean;

/** How long a person is asked to wait for work to begin, in milliseconds. */
export const userPatienceMs = 8_000;

/** A call with a subject comes from a person. */
export const patienceMsOf = (remainingMs: number, subject: string | undefined): number =>
  subject === undefined ? remainingMs : Math.min(remainingMs, userPatienceMs);

/** Starts in a second while the node is not behind. */
const leastRate = 20;
const mostRate = 50_000;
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
