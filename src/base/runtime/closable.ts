/**
 * Iterators that can be closed while they wait for an item. An async generator alone cannot: its `return` queues behind
 * the pending `next`, so it goes on waiting, and may take an item that nobody reads.
 */
import { isQuorateError } from '../errors.ts';
import { firstOf } from './waiting.ts';

/**
 * Returns an iterable that calls `open` for each loop. `over` aborts with `signal`, or when the reader closes the loop,
 * and must end the generator's waits.
 */
export function closable<T>(
  signal: AbortSignal | undefined,
  open: (over: AbortSignal) => AsyncGenerator<T, void>,
): AsyncIterable<T> {
  return {
    [Symbol.asyncIterator]() {
      const closed = new AbortController();
      const items = open(firstOf(closed.signal, signal));
      const end = items.return.bind(items);
      items.return = (value) => {
        closed.abort();
        return end(value);
      };
      return items;
    },
  };
}

/** Reports whether a watch or worker that caught `error` ends normally: its signal has aborted, or the mesh stops. */
export const endsNormally = (error: unknown, signal: AbortSignal | undefined): boolean =>
  signal?.aborted === true || isQuorateError(error, 'STOPPED');

/** Reads from an iterator that takes time to open. The first `next` opens it, and `return` is passed on to it. */
export function openedLater<T>(open: () => Promise<AsyncIterator<T>>): AsyncIterableIterator<T> {
  const done = { done: true, value: undefined } as const;
  /** Resolves with undefined if opening failed, or the reader closed first. */
  let opened: Promise<AsyncIterator<T> | undefined> | undefined;
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      if (opened !== undefined) return (await (await opened)?.next()) ?? done;
      const opening = open();
      opened = Promise.allSettled([opening]).then(([one]) => (one.status === 'fulfilled' ? one.value : undefined));
      return (await opening).next();
    },
    async return() {
      opened ??= Promise.resolve(undefined);
      await (await opened)?.return?.();
      return done;
    },
  };
}
