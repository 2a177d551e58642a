/**
 * Decides when new work may begin on a node, and when more of it is refused. It has no timers.
 *
 * Intuition: the cost of work is unknown, and comes long after its start. So the only signal is whether running work
 * *is behind*: much of it waits for the processor. Then almost nothing begins. Otherwise work begins at a rate that
 * keeps doubling, and is cut whenever the node falls behind again.
 *
 * One rule refuses, at every queue on a call's way: the wait that the queue's length and pace predict must fit the
 * caller's patience. The start of a flood looks like a burst on a cold node, so a prediction gains weight with time.
 *
 * Invariants:
 * - Work begins in the order of its arrival.
 * - Running work holds no permit, and the rate is never zero. So no wait depends on the end of other work.
 * - Below `maxWaiting`, the rule refuses only a call that was made when a queue had been long for `burstMs`.
 */
import type { Clock } from '../runtime/clock.ts';

export interface Backlog {
  readonly waiting: number;
  /** How long work that arrives now would wait, at the queue's recent pace. */
  readonly waitMs: number;
  /** For how long the queue has been long. */
  readonly standingMs: number;
  /** The part of that time in which it has moved, and so has shown its pace. */
  readonly measuredMs: number;
  /** How many calls have lately arrived for each that was served. A burst does not count. */
  readonly demand: number;
}

/** The bound of a queue. A burst of half as many calls must fit with ease. */
export const maxWaiting = 100_000;
/** A queue is long from this length on. A shorter one refuses nothing. */
const leastLong = 256;
/** What arrives within this time after a queue has become long is a burst. */
export const burstMs = 2_000;
/** The wait may take this part of a caller's patience. The work needs the rest. */
const waitShare = 0.8;
/** A prediction has its full weight when the queue has been long for this part of the caller's patience. */
const doubtShare = 0.25;
/** Demand multiplies the predicted wait by up to this, so calls that are accepted in a flood survive half the pace. */
const mostDemand = 2;
export const longestRetryMs = 30_000;

/** Returns undefined if a call that was made `ageMs` ago may queue, and otherwise when its caller should come back. */
export function retryAfterMsOf(backlog: Backlog | undefined, patienceMs: number, ageMs = 0): number | undefined {
  if (backlog === undefined) return undefined;
  const { waiting, waitMs, demand } = backlog;
  if (waiting >= maxWaiting) return longestRetryMs;
  const margin = Math.max(1, Math.min(demand, mostDemand));
  const isLate = weightOf(backlog, patienceMs, ageMs) * margin * waitMs > waitShare * patienceMs;
  return isLate ? Math.ceil(Math.min(waitMs, longestRetryMs)) : undefined;
}

/** Returns how much a prediction counts, from 0 to 1. A queue that has stopped may go on at any pace, so it gains none. */
function weightOf({ standingMs, measuredMs }: Backlog, patienceMs: number, ageMs: number): number {
  const doubtMs = Math.max(burstMs, doubtShare * patienceMs);
  if (standingMs - ageMs >= doubtMs) return 1;
  return measuredMs - ageMs < burstMs ? 0 : (measuredMs - ageMs) / doubtMs;
}

/** The time constant with which a meter forgets. */
const paceMemoryMs = 5_000;
/** A served call keeps at least this part of the earlier counts, so a slow queue is judged by several calls. */
const leastKept = 0.8;
/** A queue that serves nothing for longer than this has stopped. */
const longestGapMs = 1_000;
/** A served call counts for no more than this towards `measuredMs`, because a few calls show no pace. */
const measuredMsEach = 100;

/** The time for which a queue is long. It lasts until the queue is empty, or has been short for `burstMs`. */
interface LongPeriod {
  readonly since: number;
  served: number;
  movingMs: number;
}

/** Measures the length and the pace of a queue. */
export class BacklogMeter {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #whole: BacklogMeter;
  #waiting = 0;
  #emptyAt = 0;
  #shortSince = Number.NEGATIVE_INFINITY;
  #long: LongPeriod | undefined;
  /** The calls since `#emptyAt`, and the time up to `#servedAt` that they took. All three fade together. */
  #served = 0;
  #arrived = 0;
  #servingMs = 0;
  #servedAt = 0;

  /** A queue that is a part of a `whole` has its own pace, and is long whenever the whole is. */
  constructor(clock: Pick<Clock, 'now'>, whole?: BacklogMeter) {
    this.#clock = clock;
    this.#whole = whole ?? this;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /** Undefined unless the queue is long. */
  get backlog(): Backlog | undefined {
    return this.#whole.#waiting < leastLong ? undefined : this.recentBacklog;
  }

  /** Also defined if the queue has only just become short. */
  get recentBacklog(): Backlog | undefined {
    const [waiting, long] = [this.#waiting, this.#whole.#long];
    if (waiting === 0 || long === undefined) return undefined;
    const now = this.#clock.now();
    if (!this.#whole.wasLongSince(now - burstMs)) return undefined;
    const standingMs = now - Math.max(long.since, this.#emptyAt);
    const measuredMs = Math.min(standingMs, long.movingMs, long.served * measuredMsEach);
    const stoppedMs = now - this.#servedAt;
    // The call that is being served counts too, once it has taken longer than the others.
    const eachMs = Math.max(this.#servingMs / (this.#served || 1), (this.#servingMs + stoppedMs) / (this.#served + 1));
    const waitMs = Math.max(waiting * eachMs, stoppedMs);
    return { waiting, waitMs, standingMs, measuredMs, demand: this.#arrived / (this.#served + 1) };
  }

  wasLongSince(time: number): boolean {
    return this.#waiting >= leastLong || this.#shortSince >= time;
  }

  /** Counts a call towards the demand, whether it joins the queue or is refused. */
  onArrived(): void {
    if ((this.backlog?.measuredMs ?? 0) >= burstMs) this.#arrived += 1;
  }

  onJoined(): void {
    if (this.#waiting === 0) {
      this.#emptyAt = this.#clock.now();
      this.#servedAt = this.#emptyAt;
      this.#servingMs = 0;
      this.#served = 0;
      this.#arrived = 0;
      this.#long = undefined;
    }
    this.onArrived();
    if (++this.#waiting !== leastLong) return;
    const now = this.#clock.now();
    if (this.#long === undefined || now - this.#shortSince > burstMs)
      this.#long = { since: now, served: 0, movingMs: 0 };
  }

  /** A call that leaves without being served says nothing about the pace. */
  onLeft(isServed: boolean): void {
    if (this.#waiting-- === leastLong) this.#shortSince = this.#clock.now();
    if (!isServed || this.#waiting === 0) return;
    const [now, long] = [this.#clock.now(), this.#long];
    const gapMs = now - this.#servedAt;
    const kept = Math.max(leastKept, Math.exp(-gapMs / paceMemoryMs));
    this.#served = kept * this.#served + 1;
    this.#arrived *= kept;
    this.#servingMs = kept * this.#servingMs + gapMs;
    this.#servedAt = now;
    if (long === undefined) return;
    long.served += 1;
    long.movingMs += Math.min(gapMs, now - long.since, longestGapMs);
  }
}

/** Begins the work. Returns false if it is no longer wanted, and so has cost nothing. */
export type Begin = () => boolean;

/** How long a person is asked to wait for work to begin, in milliseconds. */
export const userPatienceMs = 8_000;

/** A call with a subject comes from a person. */
export const patienceMsOf = (remainingMs: number, subject: string | undefined): number =>
  subject === undefined ? remainingMs : Math.min(remainingMs, userPatienceMs);

/** The time constant with which the rate of starts is measured. */
const memoryMs = 3_000;
/** Starts in a second while the node is behind. */
const trickle = 2;
/** Starts in a second while the node is not behind. */
const leastRate = 20;
const mostRate = 50_000;
/** The most starts between two ticks, which bounds a turn of the event loop. */
const maxBurst = 512;
const doublingMs = 1_000;
const cut = 0.8;
/** One sign of being behind counts for this long. */
const behindMs = 100;
/** A tick looks this far back for such a sign. */
const longestTickMs = 250;

export class Admission {
  readonly meter: BacklogMeter;
  readonly #queue = new Set<Begin>();
  #rate = mostRate;
  #permits = maxBurst;
  /** The starts so far, each of which fades with `memoryMs`. */
  #recent = 0;
  #tickedAt: number;
  #behindAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'now'>) {
    this.meter = new BacklogMeter(clock);
    this.#tickedAt = clock.now();
  }

  /** Defined if much new work has been waiting for seconds. */
  get overload(): Backlog | undefined {
    const backlog = this.meter.recentBacklog;
    return backlog !== undefined && backlog.standingMs >= burstMs ? backlog : undefined;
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
      const recentRate = (1_000 * this.#recent) / memoryMs;
      this.#rate = Math.max(leastRate, Math.min(cut * this.#rate, 2 * recentRate));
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

  enqueue(begin: Begin): void {
    this.#queue.add(begin);
    this.meter.onJoined();
  }

  withdraw(begin: Begin): void {
    if (this.#queue.delete(begin)) this.meter.onLeft(false);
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
      const hasBegun = begin();
      this.meter.onLeft(hasBegun);
      if (hasBegun) this.#count();
    }
  }

  #count(): void {
    this.#permits -= 1;
    this.#recent += 1;
  }
}
