/** Tells steps when they have taken a second. All steps of a node share one timer. */
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';

/** A step that takes this long is noted while it runs, in milliseconds. A quicker one costs no second command. */
export const noteAfterMs = 1_000;

export class SlowSteps {
  readonly #clock: Clock;
  readonly #stopping: AbortSignal;
  readonly #alarm: Alarm;
  /** Each with the time at which it is due, the earliest first. */
  readonly #watched = new Map<() => void, number>();

  constructor(clock: Clock, stopping: AbortSignal) {
    this.#clock = clock;
    this.#stopping = stopping;
    this.#alarm = new Alarm(clock, () => this.#ring());
    stopping.addEventListener('abort', () => this.#alarm.cancel(), { once: true });
  }

  watch(onSlow: () => void): void {
    const at = this.#clock.now() + noteAfterMs;
    this.#watched.set(onSlow, at);
    if (at < this.#alarm.at && !this.#stopping.aborted) this.#alarm.set(at);
  }

  /** Returns false if it was not watched, or has been called. */
  forget(onSlow: () => void): boolean {
    return this.#watched.delete(onSlow);
  }

  #ring(): void {
    for (const [onSlow, at] of this.#watched) {
      if (at > this.#clock.now()) {
        this.#alarm.set(at);
        return;
      }
      this.#watched.delete(onSlow);
      onSlow();
    }
  }
}
