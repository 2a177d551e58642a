/** The callers that wait for an agent. A change of one agent wakes only those that wait for it. */
import { SetMap } from '../../../base/collections/maps.ts';
import { stopped } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';

interface Waiter {
  look(): void;
  fail(error: unknown): void;
}

export class Waiters {
  readonly #clock: Clock;
  readonly #byId = new SetMap<AgentId, Waiter>();
  #hasStopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when `test` returns true, and rejects if it throws. Calls it now, and after each change of the agent. */
  async until(
    id: AgentId,
    test: () => boolean,
    { signal, timeoutMs, late }: { signal: AbortSignal | undefined; timeoutMs: number; late: () => Error },
  ): Promise<void> {
    signal?.throwIfAborted();
    if (test()) return;
    if (this.#hasStopped) throw stopped();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const leave = (): void => {
      this.#byId.remove(id, waiter);
      timer.cancel();
      signal?.removeEventListener('abort', abort);
    };
    const fail = (error: unknown): void => {
      leave();
      reject(error);
    };
    const look = (isLate = false): void => {
      try {
        if (isLate) throw late();
        if (!test()) return;
        leave();
        resolve();
      } catch (error) {
        fail(error);
      }
    };
    const abort = (): void => fail(signal?.reason);
    const waiter = { look, fail };
    this.#byId.add(id, waiter);
    const timer = this.#clock.after(timeoutMs, () => look(true));
    signal?.addEventListener('abort', abort);
    await promise;
  }

  wake(id: AgentId): void {
    for (const waiter of this.#byId.get(id) ?? []) waiter.look();
  }

  /** Wakes those that wait for this agent once the change that is under way is complete. */
  wakeSoon(id: AgentId): void {
    if (this.#byId.has(id)) queueMicrotask(() => this.wake(id));
  }

  wakeAll(): void {
    for (const id of this.#byId.keys()) this.wake(id);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const waiters of this.#byId.values()) for (const waiter of waiters) waiter.fail(stopped());
  }
}
