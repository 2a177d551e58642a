import { untilAborted } from '../../../base/runtime/waiting.ts';

/** Wakes one loop. Calls that come while the loop works count as one. */
export class Wakeup {
  #next = Promise.withResolvers<void>();

  readonly wake = (): void => this.#next.resolve();

  async wait(signal: AbortSignal): Promise<void> {
    await untilAborted(this.#next.promise, signal);
    this.#next = Promise.withResolvers();
  }
}
