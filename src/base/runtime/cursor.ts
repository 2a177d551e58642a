/** An async iterator that delivers events in order to one consumer. A subclass buffers the undelivered events. */
export abstract class Cursor<Event> implements AsyncIterableIterator<Event> {
  readonly #onEnd: () => void;
  readonly #readers: ((result: IteratorResult<Event>) => void)[] = [];
  #hasEnded = false;

  /** `onEnd` is called once. */
  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  /** Removes and returns the next buffered event. */
  protected abstract take(): Event | undefined;

  /** Discards all buffered events. */
  protected abstract clear(): void;

  /** Passes the event to a pending `next` call. Returns false if there is none. */
  protected hand(event: Event): boolean {
    const reader = this.#readers.shift();
    reader?.({ done: false, value: event });
    return reader !== undefined;
  }

  next(): Promise<IteratorResult<Event>> {
    if (this.#hasEnded) return Promise.resolve({ done: true, value: undefined });
    const value = this.take();
    if (value !== undefined) return Promise.resolve({ done: false, value });
    return new Promise((resolve) => this.#readers.push(resolve));
  }

  return(): Promise<IteratorResult<Event>> {
    this.end();
    return Promise.resolve({ done: true, value: undefined });
  }

  /** Ends the iteration immediately and discards the buffered events. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.clear();
    for (const reader of this.#readers.splice(0)) reader({ done: true, value: undefined });
    this.#onEnd();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}
