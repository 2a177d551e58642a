/** A semaphore. Waiting callers get a slot in order of arrival. */
import { untilAborted } from '../../base/runtime/waiting.ts';

export class Slots {
  #free: number;
  readonly #line = new Set<() => void>();
  /** A new iterator would pass all deleted places again. This one never ends: it is used only if somebody waits. */
  readonly #first = this.#line.values();

  constructor(count: number) {
    this.#free = count;
  }

  /** Resolves when the caller holds a slot. Release it with `leave`. */
  async enter(signal: AbortSignal): Promise<void> {
    if (this.#free > 0) {
      this.#free -= 1;
      return;
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#line.add(resolve);
    try {
      await untilAborted(promise, signal);
    } catch (error) {
      if (!this.#line.delete(resolve)) this.leave(); // A slot was granted just as the signal aborted.
      throw error;
    }
  }

  leave(): void {
    const next = this.#line.size > 0 ? this.#first.next().value : undefined;
    if (next === undefined) this.#free += 1;
    else {
      this.#line.delete(next);
      next();
    }
  }
}
