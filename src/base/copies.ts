/**
 * Code that runs in clients has its concurrency once for each process that serves it. Under this key, the limits of an
 * agent have that number, and the code of a workflow has a `WatchCopies`.
 */
export const copies: unique symbol = Symbol('copies');

/** Calls the listener now, and whenever the number may have changed. */
export type WatchCopies = (listener: (count: number) => void) => void;
