/**
 * Isolates failures in the background work of a node's parts. All background work starts from a timer. If a timer
 * callback fails, the process and the other parts continue. The callback is retried after a delay that doubles with
 * each failure.
 *
 * Each part gets its own clock for this purpose. Asynchronous work is also covered if the callback returns its
 * promise.
 */

import { isThenable } from '../catching.ts';
import { messageOf } from '../errors.ts';
import { backoffDelay } from './backoff.ts';
import type { Clock, Timer } from './clock.ts';

/** A part of a node that is failing. */
export interface FailingPart {
  readonly part: string;
  /** The number of failures since `since`. */
  readonly failures: number;
  /** The message of the latest error. */
  readonly error: string;
  /** The time of the first failure, in milliseconds since 1970. */
  readonly since: number;
}

/** Bounds of the retry delay, in milliseconds. At the maximum, a part that always fails costs almost nothing. */
const firstPauseMs = 100;
const longestPauseMs = 60_000;
/**
 * A part counts as healthy after this long without a failure. This exceeds the longest retry delay, so that a part does
 * not appear healthy between two failures.
 */
const quietMs = 2 * longestPauseMs;

interface Failing {
  failures: number;
  error: string;
  readonly since: number;
  /** The time of the latest failure, on the monotonic clock. */
  at: number;
}

export class FaultBoundary {
  readonly #clock: Clock;
  readonly #ofStop: Pick<Clock, 'drain' | 'stoppingMs'>;
  readonly #onFailure: (part: string, error: unknown, failures: number) => void;
  readonly #failing = new Map<string, Failing>();
  #hasStopped = false;

  constructor(
    clock: Clock,
    onFailure: (part: string, error: unknown, failures: number) => void,
    ofStop: Pick<Clock, 'drain' | 'stoppingMs'> = {},
  ) {
    this.#clock = clock;
    this.#ofStop = ofStop;
    this.#onFailure = onFailure;
  }

  /** Returns the parts that have failed recently. */
  failing(): readonly FailingPart[] {
    const now = this.#clock.now();
    return [...this.#failing].flatMap(([part, { at, ...failing }]) =>
      now - at > quietMs ? [] : [{ part, ...failing }],
    );
  }

  /** Disables further retries. */
  stop(): void {
    this.#hasStopped = true;
  }

  clockOf(part: string): Clock {
    const clock = this.#clock;
    /** The number of timers that the part has set. */
    let set = 0;
    const after = (delayMs: number, fire: () => unknown): Timer => {
      set += 1;
      let isCancelled = false;
      /** No retry is needed if the callback set another timer before it failed. */
      const onFailure = (error: unknown, hasNext: boolean): void => {
        const pauseMs = this.#note(part, error);
        if (!hasNext && !isCancelled && !this.#hasStopped) timer = clock.after(pauseMs, run);
      };
      const run = (): void => {
        const before = set;
        let work: unknown;
        let failure: { readonly error: unknown } | undefined;
        try {
          work = fire();
        } catch (error) {
          failure = { error };
        }
        const hasNext = set !== before;
        isCancelled = false; // Many callbacks begin by cancelling their own timer.
        if (failure !== undefined) onFailure(failure.error, hasNext);
        else if (isThenable(work)) work.then(undefined, (error) => onFailure(error, hasNext));
      };
      let timer = clock.after(delayMs, run);
      return {
        cancel() {
          isCancelled = true;
          timer.cancel();
        },
      };
    };
    const { bulk, hold, leaps } = clock;
    return { now: () => clock.now(), wallNow: () => clock.wallNow(), after, bulk, hold, leaps, ...this.#ofStop };
  }

  /** Records a failure and returns the delay before the retry. */
  #note(part: string, error: unknown): number {
    const now = this.#clock.now();
    const known = this.#failing.get(part);
    const isOld = known === undefined || now - known.at > quietMs;
    const failing = isOld ? { failures: 0, error: '', since: this.#clock.wallNow(), at: now } : known;
    failing.failures += 1;
    failing.error = messageOf(error);
    failing.at = now;
    this.#failing.set(part, failing);
    this.#onFailure(part, error, failing.failures);
    return backoffDelay(failing.failures - 1, firstPauseMs, longestPauseMs);
  }
}
