/** Callers that wait for a channel's buffer to fall below its high-water mark. Used by every kind of `Channel`. */
import type { Channel } from '../network.ts';

/** `send` returns false above this many queued bytes. An estimate: a few round trips of data on a fast network. */
export const highWaterBytes = 1_048_576;

/** Resolves with true when the channel has drained, and with false if it ends first. */
export function whenDrained(channel: Pick<Channel, 'drained'>): Promise<boolean> {
  return channel.drained().then(
    () => true,
    // biome-ignore lint/plugin/no-swallowed-errors: it is the reason of the end, which `onClose` receives.
    () => false,
  );
}

export class DrainWaiters {
  #drained: PromiseWithResolvers<void> | undefined;

  wait(): Promise<void> {
    this.#drained ??= Promise.withResolvers();
    return this.#drained.promise;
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
