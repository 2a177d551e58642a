/** Lets timers and sockets have their turn between pieces of work that may never wait for I/O. */
import type { Clock } from './clock.ts';

/** How long work may keep the event loop, in milliseconds. */
const turnMs = 10;

export class Turns {
  readonly #clock: Clock;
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
    if (this.#turn !== undefined) return now - this.#turn.since > turnMs ? this.#turn.over : undefined;
    const { promise: over, resolve } = Promise.withResolvers<void>();
    this.#turn = { since: now, over };
    this.#clock.after(0, () => {
      this.#turn = undefined;
      resolve();
    });
    return undefined;
  }
}
