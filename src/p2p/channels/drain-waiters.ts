/** Callers that wait for a channel's buffer to fall below its high-water mark. Used by every kind of `Channel`. */
import { untilAborted } from '../../base/runtime/waiting.ts';

export class DrainWaiters {
  #drained: PromiseWithResolvers<void> | undefined;

  /** Rejects with the signal's reason when it aborts first. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    this.#drained ??= Promise.withResolvers();
    return untilAborted(this.#drained.promise, signal);
  }

  resolveAll(): void {
    this.#drained?.resolve();
    this.#drained = undefined;
  }

  /** Rejects all waiters. Calls `reason` only if there is a waiter: creating an error costs as much as a small call. */
  rejectAll(reason: () => Error): void {
    this.#drained?.reject(reason());
    this.#drained = undefined;
  }
}
