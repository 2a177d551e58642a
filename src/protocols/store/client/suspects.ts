/**
 * The crash policy of tasks, runs and agents. The reducers apply `isSuspect` and `isPoison`, so other thresholds need a
 * new format.
 *
 * The rule: a crash counts against the work whose code was running, or had run within `graceMs`. Nothing says which work
 * that was, so the first crashes count against all that the process held, and make it a suspect. From then on it takes
 * evidence. A suspect records that its trial begins, and only a crash during the trial counts. The trial ends when the
 * work gets on, or has only waited for `graceMs`. The more crashes it has, the fewer other suspects run beside it, until
 * it runs alone. So the healthy ones pass, and the guilty one is given up.
 *
 * Only suspects wait at the gate. New work does not, and neither does an agent that has a message.
 */

import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';

/** Work is given up when it has lost this many processes in a row, unless the user chose another number. */
export const defaultMaxCrashes = 16;

/** Code may end its process this long after it has come to rest, by a timer or a rejection that nobody handles. */
export const graceMs = 1_000;
/**
 * Before its last chance, a suspect lets the process show that it can live without it. Processes may keep ending soon
 * after their start for another reason: a wrong setting, or new work, which is not a suspect yet.
 */
const lastChanceAfterMs = 10_000;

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
const isLastChance = (crashes: number, maxCrashes?: number): boolean =>
  crashes > 0 && isPoison(crashes + 1, maxCrashes);

const shareOf = (crashes: number, maxCrashes?: number): number =>
  isLastChance(crashes, maxCrashes) ? wholeProcess : (shares[crashes] ?? wholeProcess);

/** Returns whether work must pass `Suspects.enter` before it runs. */
export const isSuspect = (crashes: number, maxCrashes?: number): boolean => shareOf(crashes, maxCrashes) > 0;

/** A suspect's place inside the gate. Dispose of it when the trial ends. */
export interface Trial extends Disposable {
  /**
   * Call it when the grace begins. At its first trial, a suspect lets the next one begin now: after two restarts all work
   * is suspect, and most of it only waits.
   */
  onRest(): void;
}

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

  /** Like `enter`, but puts off a last chance. It suits work that keeps no worker from other work while it waits. */
  async enterPatiently(crashes: number, maxCrashes: number | undefined, signal: AbortSignal): Promise<Trial> {
    if (isLastChance(crashes, maxCrashes)) await pause(this.#clock, lastChanceAfterMs, signal);
    return this.enter(crashes, maxCrashes, signal);
  }

  /** Resolves when the trial may begin. */
  async enter(crashes: number, maxCrashes: number | undefined, signal: AbortSignal): Promise<Trial> {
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
      onRest: () => {
        if (waiter.share === 1) leave();
      },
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
