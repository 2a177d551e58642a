/**
 * A single alarm that is rescheduled often, usually to a later time. A timer that would fire too early is left running
 * and is set again when it fires. Otherwise a busy replica or breaker would create and cancel thousands of timers each
 * second.
 *
 * The alarm never rings early, because a core that is woken too early finds nothing to do and sets no new alarm.
 */
import type { Clock, Timer } from './clock.ts';

/** Delay before the alarm rings again after `ring` threw, in milliseconds. */
const againMs = 1_000;

export class Alarm {
  readonly #clock: Pick<Clock, 'now' | 'after'>;
  readonly #ring: (dueAt: number) => unknown;
  #at = Number.POSITIVE_INFINITY;
  #timer: Timer | undefined;
  #timerAt = Number.POSITIVE_INFINITY;

  /** `ring` receives the time for which the alarm was set. */
  constructor(clock: Pick<Clock, 'now' | 'after'>, ring: (dueAt: number) => unknown) {
    this.#clock = clock;
    this.#ring = ring;
  }

  /** The time at which the alarm rings next, or `Infinity` if it is not set. */
  get at(): number {
    return this.#at;
  }

  /**
   * Sets the alarm to ring once at or after `atMs` (monotonic clock), replacing any earlier setting. `Infinity` means
   * never.
   */
  set(atMs: number): void {
    this.#at = atMs;
    if (atMs < this.#timerAt) this.#arm();
  }

  /** Sets the alarm to `atMs`, unless it is already set to an earlier time. */
  setBy(atMs: number): void {
    if (atMs < this.#at) this.set(atMs);
  }

  cancel(): void {
    this.#at = Number.POSITIVE_INFINITY;
    this.#disarm();
  }

  #arm(): void {
    this.#disarm();
    if (this.#at === Number.POSITIVE_INFINITY) return;
    this.#timerAt = this.#at;
    this.#timer = this.#clock.after(Math.max(0, this.#at - this.#clock.now()), () => {
      this.#timerAt = Number.POSITIVE_INFINITY;
      this.#timer = undefined;
      const dueAt = this.#at;
      if (this.#clock.now() < dueAt) {
        this.#arm();
        return undefined;
      }
      this.#at = Number.POSITIVE_INFINITY;
      try {
        return this.#ring(dueAt);
      } catch (error) {
        this.setBy(this.#clock.now() + againMs); // The owner did not handle the alarm and still depends on it.
        throw error;
      }
    });
  }

  #disarm(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = Number.POSITIVE_INFINITY;
  }
}
