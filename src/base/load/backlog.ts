/** When a queue of new work refuses more. Below `maxWaiting`, only a long queue that has stood for seconds does. */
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
export const [leastRefusing, leastStandingMs] = [256, 2_000];
/** The time constant of a measured rate. */
export const memoryMs = 3_000;
/** The starts in a second of a queue that hardly moves. */
export const trickle = 2;
/** The wait may take this part of a caller's patience. The work needs the rest. */
const waitShare = 0.8;
const longestRetryMs = 30_000;

/** `recent` counts the starts so far, each of which fades with `memoryMs`. */
export const rateOf = (recent: number): number => (1_000 * recent) / memoryMs;

export const waitMsOf = (waiting: number, recent: number): number =>
  (1_000 * waiting) / Math.max(trickle, rateOf(recent));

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
