/**
 * The crash policy of tasks, runs and agents: which count of crashes isolates work, and which gives it up. The reducer
 * of tasks applies `isSuspect` and `isPoison`, so other thresholds need a new format.
 *
 * A process that dies takes all its tasks and runs with it, and nothing says which one was to blame. So the more
 * processes a piece of work has lost in a row, the fewer other suspects run beside it, until it runs alone. The healthy
 * ones then finish. A suspect records that it begins, and only a crash after that record counts against it.
 */

import { backoffDelay } from '../../../base/runtime/backoff.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';

/** Work is given up when it has lost this many processes in a row, unless the user chose another number. */
export const defaultMaxCrashes = 16;

const wholeProcess = 64;
/** The part of a process that work takes, by its crashes. One crash is common, and must not slow down the recovery. */
const shares: readonly number[] = [0, 0, 1, 4, 16];
/**
 * After this time at its second crash, and twice as long at each further one, a suspect lets others begin. It may hang,
 * or wait for one of them.
 */
const firstTrialMs = 30_000;
const longestTrialMs = firstTrialMs * 2 ** 14;

/** Returns whether work has crashed so often that it is given up. */
export const isPoison = (crashes: number, maxCrashes: number = defaultMaxCrashes): boolean =>
  crashes > 0 && crashes >= maxCrashes;

/** Returns whether work has crashed, and one more crash makes it poison. Such work always runs alone. */
export const isLastChance = (crashes: number, maxCrashes?: number): boolean =>
  crashes > 0 && isPoison(crashes + 1, maxCrashes);

const shareOf = (crashes: number, maxCrashes?: number): number =>
  isLastChance(crashes, maxCrashes) ? wholeProcess : (shares[crashes] ?? wholeProcess);

/** Returns whether work must pass `Suspects.enter` before it runs. */
export const isSuspect = (crashes: number, maxCrashes?: number): boolean => shareOf(crashes, maxCrashes) > 0;

interface Waiter {
  readonly share: number;
  readonly admit: () => void;
}

/** The gate that all suspects of a node pass, in the order of their arrival. */
export class Suspects {
  readonly #clock: Clock;
  readonly #queue = new Set<Waiter>();
  #free = wholeProcess;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the work may begin. Dispose of the result when the work ends, or only waits. */
  async enter(crashes: number, maxCrashes: number | undefined, signal: AbortSignal): Promise<Disposable> {
    const { promise, resolve: admit } = Promise.withResolvers<void>();
    const waiter = { share: shareOf(crashes, maxCrashes), admit };
    let hasLeft = false;
    const leave = (): void => {
      if (!hasLeft && !this.#queue.delete(waiter)) this.#free += waiter.share;
      hasLeft = true;
      this.#admit();
    };
    this.#queue.add(waiter);
    this.#admit();
    try {
      await untilAborted(promise, signal);
    } catch (error) {
      leave();
      throw error;
    }
    const timer = this.#clock.after(backoffDelay(Math.max(crashes - 2, 0), firstTrialMs, longestTrialMs), leave);
    return {
      [Symbol.dispose]: () => {
        timer.cancel();
        leave();
      },
    };
  }

  #admit(): void {
    for (const waiter of this.#queue) {
      if (waiter.share > this.#free) return;
      this.#free -= waiter.share;
      this.#queue.delete(waiter);
      waiter.admit();
    }
  }
}
