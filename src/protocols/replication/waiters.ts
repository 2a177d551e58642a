/** Callers that wait for a feed to reach a position. */

import { SetMap } from '../../base/collections/maps.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { StoreName } from '../../crdt/feeds/feeds.ts';
import { isBefore, type Position } from '../../crdt/feeds/replicas.ts';

interface Waiter {
  readonly position: Position;
  resolve(): void;
  reject(reason: unknown): void;
}

export class Waiters {
  readonly #waiting = new SetMap<string, Waiter>();

  get count(): number {
    let count = 0;
    for (const waiters of this.#waiting.values()) count += waiters.size;
    return count;
  }

  /** Resolves when `reached` is called with this position or a later one. Rejects with the signal's reason. */
  wait(author: NodeId, store: StoreName, position: Position, signal: AbortSignal): Promise<void> {
    const name = `${author}/${store}`;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const waiter: Waiter = { position, resolve, reject };
    this.#waiting.add(name, waiter);
    return untilAborted(promise, signal).finally(() => this.#waiting.remove(name, waiter));
  }

  reached(author: NodeId, store: StoreName, position: Position): void {
    if (this.#waiting.size === 0) return;
    for (const waiter of this.#waiting.get(`${author}/${store}`) ?? []) {
      if (!isBefore(position, waiter.position)) waiter.resolve();
    }
  }

  rejectAll(reason: Error): void {
    for (const waiters of this.#waiting.values()) for (const waiter of waiters) waiter.reject(reason);
  }
}
