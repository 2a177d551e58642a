/** A mailbox for one value, with a timed wait. A new value replaces an unread one. */

import type { Clock } from '../../../../base/runtime/clock.ts';
import { untilAborted, within } from '../../../../base/runtime/waiting.ts';

export class Mailbox<T> {
  readonly #clock: Clock;
  #unread: { readonly value: T } | undefined;
  #wake: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  put(value: T): void {
    this.#unread = { value };
    this.#wake?.();
  }

  /** Returns the next value, or undefined after `ms`. Rejects with the reason of `signal`. One caller at a time. */
  async next(ms: number, signal: AbortSignal): Promise<T | undefined> {
    const woken = Promise.withResolvers<void>();
    this.#wake = woken.resolve;
    if (this.#unread !== undefined) woken.resolve();
    try {
      await within(this.#clock, ms, untilAborted(woken.promise, signal));
    } finally {
      this.#wake = undefined;
    }
    const unread = this.#unread;
    this.#unread = undefined;
    return unread?.value;
  }
}
