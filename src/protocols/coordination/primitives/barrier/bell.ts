/** A mailbox for one value, with a timed wait. A new value replaces an unread one. */

import type { Clock } from '../../../../base/runtime/clock.ts';
import { untilAborted, within } from '../../../../base/runtime/waiting.ts';

export class Bell<T> {
  readonly #clock: Clock;
  #heard: { readonly value: T } | undefined;
  #wake: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  ring(value: T): void {
    this.#heard = { value };
    this.#wake?.();
  }

  /** Returns the next value, or undefined after `ms`. Rejects with the reason of `signal`. One caller at a time. */
  async next(ms: number, signal: AbortSignal): Promise<T | undefined> {
    const woken = Promise.withResolvers<void>();
    this.#wake = woken.resolve;
    if (this.#heard !== undefined) woken.resolve();
    try {
      await within(this.#clock, ms, untilAborted(woken.promise, signal));
    } finally {
      this.#wake = undefined;
    }
    const heard = this.#heard;
    this.#heard = undefined;
    return heard?.value;
  }
}
