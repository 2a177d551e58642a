/**
 * Runs long computations in turns, and lets the event loop run after every few milliseconds of them. The time is that
 * of the injected clock, so on virtual time they run at once.
 */
import type { Clock } from './clock.ts';
import type { Sliced } from './sliced.ts';

const sliceMs = 3;

export class Pacer {
  readonly #clock: Pick<Clock, 'now'>;
  /** Each runs one step, and returns true if there are more. A set, because its first element is removed cheaply. */
  readonly #jobs = new Set<() => boolean>();
  #spentMs = 0;
  #isBusy = false;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** The first steps may run before this returns. A step should take well under a millisecond. */
  run<T>(work: Sliced<T>, signal?: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#jobs.add(() => {
        try {
          signal?.throwIfAborted();
          const step = work.next();
          if (step.done !== true) return true;
          resolve(step.value);
        } catch (error) {
          reject(error);
        }
        return false;
      });
      if (!this.#isBusy) this.#work();
    });
  }

  #work(): void {
    this.#isBusy = true;
    for (const job of this.#jobs) {
      if (this.#spentMs >= sliceMs) {
        setImmediate(() => {
          this.#spentMs = 0;
          this.#work();
        });
        return;
      }
      const began = this.#clock.now();
      this.#jobs.delete(job);
      if (job()) this.#jobs.add(job);
      this.#spentMs += this.#clock.now() - began;
    }
    this.#isBusy = false;
  }
}
