/** A semaphore. Waiting callers get a slot in order of arrival. */
import { untilAborted } from './waiting.ts';

export interface SemaphoreWatcher {
  now(): number;
  /** Called when a caller has to wait, and is the only one. */
  onFirstWaiter(): void;
}

/** Slots are spare only after one has been free for this long. A shorter gap is the pause between two steps of a run. */
const restMs = 250;

export class Semaphore {
  #count: number;
  /** The number of free slots. It is negative while more slots are held than there are. */
  #free: number;
  /** The latest time at which all slots were held. */
  #fullAt = Number.NEGATIVE_INFINITY;
  readonly #watcher: SemaphoreWatcher | undefined;
  readonly #waiters = new Set<() => void>();
  /** A new iterator would pass all deleted places again. This one never ends: it is used only if somebody waits. */
  readonly #first = this.#waiters.values();

  constructor(count: number, watcher?: SemaphoreWatcher) {
    this.#count = count;
    this.#free = count;
    this.#watcher = watcher;
  }

  get count(): number {
    return this.#count;
  }

  get hasWaiters(): boolean {
    return this.#waiters.size > 0;
  }

  /** The number of slots that more work could use. */
  get spare(): number {
    return (this.#watcher?.now() ?? 0) - this.#fullAt < restMs ? 0 : Math.max(0, this.#free);
  }

  resize(count: number): void {
    this.#free += count - this.#count;
    this.#count = count;
    this.#grant();
  }

  /** Takes a slot if one is free, and returns whether it did. */
  tryAcquire(): boolean {
    if (this.#free <= 0) return false;
    this.#free -= 1;
    return true;
  }

  /** Resolves when the caller holds a slot. Release it with `leave`. */
  async acquire(signal: AbortSignal): Promise<void> {
    if (this.tryAcquire()) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.#waiters.add(resolve).size === 1) this.#watcher?.onFirstWaiter();
    try {
      await untilAborted(promise, signal);
    } catch (error) {
      if (!this.#waiters.delete(resolve)) this.release(); // A slot was granted just as the signal aborted.
      throw error;
    }
  }

  release(): void {
    this.#free += 1;
    this.#grant();
    if (this.#free === 1) this.#fullAt = this.#watcher?.now() ?? this.#fullAt;
  }

  #grant(): void {
    for (; this.#free > 0 && this.#waiters.size > 0; this.#free -= 1) {
      const next = this.#first.next().value as () => void;
      this.#waiters.delete(next);
      next();
    }
  }
}
