/** Lets timers and sockets have their turn between pieces of work that may never wait for I/O. */
import type { Clock } from './clock.ts';

/** How long work may keep the event loop, in milliseconds. */
const turnMs = 10;
/** For this long after the loop has turned, work sets no timer. Quick steps would otherwise set one each. */
const unwatchedMs = turnMs / 2;

export class Turns {
  readonly #clock: Clock;
  #turnedAt = Number.NEGATIVE_INFINITY;
  #turn: { readonly since: number; readonly over: Promise<void> } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns undefined if work may begin now, or else a promise. Ask again when that has resolved, and begin in the same
   * tick as the last answer: others have waited too, and may use up the next turn.
   */
  wait(): Promise<void> | undefined {
    const now = this.#clock.now();
    if (this.#turn !== undefined) return now - this.#turn.since > turnMs - unwatchedMs ? this.#turn.over : undefined;
    if (now < this.#turnedAt + unwatchedMs) return undefined;
    const { promise: over, resolve } = Promise.withResolvers<void>();
    this.#turn = { since: now, over };
    this.#clock.after(0, () => {
      this.#turn = undefined;
      this.#turnedAt = this.#clock.now();
      resolve();
    });
    return undefined;
  }
}
