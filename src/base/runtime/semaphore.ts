/** A semaphore. Waiting callers of one lane get a slot in order of arrival, and the lanes take turns. */
import { untilAborted } from './waiting.ts';

export interface SemaphoreWatcher {
  now(): number;
  /** Called when a caller has to wait, and is the only one. */
  onFirstWaiter(): void;
}

/** Slots are spare only after one has been free for this long. A shorter gap is the pause between two steps of a run. */
const restMs = 250;

interface Lane {
  readonly waiters: Set<() => void>;
  readonly first: Iterator<() => void>;
}

export class Semaphore {
  #count: number;
  /** The number of free slots. It is negative while more slots are held than there are. */
  #free: number;
  /** The latest time at which all slots were held. */
  #fullAt = Number.NEGATIVE_INFINITY;
  readonly #watcher: SemaphoreWatcher | undefined;
  /** The lanes in which somebody waits, in the order of their turns. */
  readonly #lanes = new Map<string, Lane>();
  /** A new iterator would pass all deleted places again. This one never ends: it is used only if somebody waits. */
  readonly #first = this.#lanes.entries();

  constructor(count: number, watcher?: SemaphoreWatcher) {
    this.#count = count;
    this.#free = count;
    this.#watcher = watcher;
  }

  get count(): number {
    return this.#count;
  }

  get isIdle(): boolean {
    return this.#free === this.#count;
  }

  get hasWaiters(): boolean {
    return this.#lanes.size > 0;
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

  /** Resolves when the caller holds a slot. Release it with `release`. */
  async acquire(signal?: AbortSignal, lane = ''): Promise<void> {
    if (this.tryAcquire()) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const waiters = this.#lanes.get(lane)?.waiters ?? new Set();
    if (waiters.size === 0) this.#lanes.set(lane, { waiters, first: waiters.values() });
    if (waiters.add(resolve).size === 1 && this.#lanes.size === 1) this.#watcher?.onFirstWaiter();
    try {
      await untilAborted(promise, signal);
    } catch (error) {
      // A slot may have been granted just as the signal aborted.
      if (!waiters.delete(resolve)) this.release();
      else if (waiters.size === 0) this.#lanes.delete(lane);
      throw error;
    }
  }

  release(): void {
    this.#free += 1;
    this.#grant();
    if (this.#free === 1) this.#fullAt = this.#watcher?.now() ?? this.#fullAt;
  }

  #grant(): void {
    for (; this.#free > 0 && this.#lanes.size > 0; this.#free -= 1) {
      const [name, lane] = this.#first.next().value as [string, Lane];
      const next = lane.first.next().value as () => void;
      lane.waiters.delete(next);
      this.#lanes.delete(name);
      if (lane.waiters.size > 0) this.#lanes.set(name, lane);
      next();
    }
  }
}
