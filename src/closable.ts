/**
 * Iterators that can be closed while they wait for an item. An async generator alone cannot: its `return` queues behind
 * the pending `next`, so it goes on waiting, and may take an item that nobody reads.
 */

/** Returns the generator that `open` creates. `closed` aborts when the reader closes it, and must end its waits. */
export function closable<T>(open: (closed: AbortSignal) => AsyncGenerator<T, void>): AsyncGenerator<T, void> {
  const closed = new AbortController();
  const items = open(closed.signal);
  const end = items.return.bind(items);
  items.return = (value) => {
    closed.abort();
    return end(value);
  };
  return items;
}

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
      opened = opening.catch(() => undefined);
      return (await opening).next();
    },
    async return() {
      opened ??= Promise.resolve(undefined);
      await (await opened)?.return?.();
      return done;
    },
  };
}
