/** Memory that grows: an action stores only what was added to a list, and a wake loads none of it. */

/** Changes are stored together with the state, when the action returns. */
export interface AgentList<T> extends AsyncIterable<T> {
  readonly length: number;
  /** Appends copies of the items, and returns the new length. Throws `UNSUPPORTED_VALUE` and `LIMIT_EXCEEDED`. */
  push(...items: readonly T[]): number;
  /** Keeps only the first `length` items. A removed item stays on disk as long as any that was stored with it. */
  truncate(length: number): void;
  /**
   * Reads items, like `slice` of an array. They are frozen.
   *
   * @example
   * const latest = await messages.slice(-20);
   */
  slice(start?: number, end?: number): Promise<T[]>;
}

/** The lists of one durable agent: up to 64, with names of 1 to 64 characters. */
export interface AgentLists {
  /** Returns a handle. A list that was never written is empty. `T` is not checked. */
  get<T = unknown>(name: string): AgentList<T>;
}
