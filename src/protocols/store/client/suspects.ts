/**
 * Keeps work apart that may be what ends its processes.
 *
 * A process that dies takes all its tasks and runs with it, and nothing says which one was to blame. So the more
 * processes a piece of work has lost in a row, the fewer other suspects run beside it, until it runs alone. The healthy
 * ones then finish. A suspect records that it begins, and only a loss after that record counts against it.
 */
import type { Clock } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';

/** Work is given up when it has lost this many processes in a row, unless the user chose another number. */
export const usualMaxLosses = 16;

const wholeProcess = 64;
/** The part of a process that work takes, by its losses. One crash is common, and must not slow down the recovery. */
const shares: readonly number[] = [0, 0, 1, 4, 16];
/**
 * After this time at its second loss, and twice as long at each further one, a suspect lets others begin. It may hang,
 * or wait for one of them.
 */
const firstTrialMs = 30_000;

/** Work that has lost a process always runs alone before it is given up. */
const shareOf = (losses: number, maxLosses: number): number =>
  losses > 0 && losses >= maxLosses - 1 ? wholeProcess : (shares[losses] ?? wholeProcess);

export const isSuspect = (losses: number, maxLosses: number = usualMaxLosses): boolean =>
  shareOf(losses, maxLosses) > 0;

interface Waiter {
  readonly share: number;
  readonly admit: () => void;
}

/** One for each node, shared by its queues and workflows. Suspects begin in the order of their arrival. */
export class Suspects {
  readonly #clock: Clock;
  readonly #queue = new Set<Waiter>();
  #free = wholeProcess;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the work may begin. Dispose of the result when the work ends, or only waits. */
  async enter(losses: number, maxLosses: number, signal: AbortSignal): Promise<Disposable> {
    const { promise, resolve: admit } = Promise.withResolvers<void>();
    const waiter = { share: shareOf(losses, maxLosses), admit };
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
    const timer = this.#clock.after(firstTrialMs * 2 ** Math.min(Math.max(losses - 2, 0), 14), leave);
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
