/**
 * The clock of the waits that running work gets when it has to stop. When a stopping node runs out of time, this clock
 * speeds up. Every such wait then times out soon and in its usual way, so none needs a deadline of its own.
 */
import type { Clock, Timer } from './clock.ts';

/** The longest waits last about a minute, and so end within a second. */
const speedUp = 100;

interface Pending {
  readonly dueAt: number;
  readonly fire: () => unknown;
  timer?: Timer;
}

export class DrainClock implements Pick<Clock, 'now' | 'after'> {
  readonly #clock: Pick<Clock, 'now' | 'after'>;
  readonly #pending = new Set<Pending>();
  #hurriedAt: number | undefined;

  constructor(clock: Pick<Clock, 'now' | 'after'>) {
    this.#clock = clock;
  }

  now(): number {
    const now = this.#clock.now();
    return this.#hurriedAt === undefined ? now : this.#hurriedAt + speedUp * (now - this.#hurriedAt);
  }

  after(delayMs: number, fire: () => unknown): Timer {
    const pending: Pending = { dueAt: this.now() + delayMs, fire };
    this.#pending.add(pending);
    this.#arm(pending);
    return {
      cancel: () => {
        this.#pending.delete(pending);
        pending.timer?.cancel();
      },
    };
  }

  hurry(): void {
    this.#hurriedAt ??= this.#clock.now();
    for (const pending of this.#pending) this.#arm(pending);
  }

  #arm(pending: Pending): void {
    const delayMs = (pending.dueAt - this.now()) / (this.#hurriedAt === undefined ? 1 : speedUp);
    pending.timer?.cancel();
    pending.timer = this.#clock.after(Math.max(0, delayMs), () => {
      this.#pending.delete(pending);
      return pending.fire();
    });
  }
}

export const drainClockOf = (clock: Pick<Clock, 'now' | 'after' | 'drain'>): Pick<Clock, 'now' | 'after'> =>
  clock.drain ?? clock;

/** Shortens a wait by the time that the node has been stopping, so that the waits of one stop do not add up. */
export const leftOfStop = (clock: Pick<Clock, 'stoppingMs'>, waitMs: number): number =>
  Math.max(0, waitMs - (clock.stoppingMs?.() ?? 0));
