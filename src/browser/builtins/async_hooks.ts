/** Keeps the store only until the function's first `await`, because browsers cannot track asynchronous context. */
export class AsyncLocalStorage<Store> {
  #store: Store | undefined;

  getStore(): Store | undefined {
    return this.#store;
  }

  run<Result>(store: Store, run: () => Result): Result {
    const before = this.#store;
    this.#store = store;
    try {
      return run();
    } finally {
      this.#store = before;
    }
  }
}

/** Only calls the function, because browsers have no asynchronous context to restore. */
export class AsyncResource {
  runInAsyncScope<This, Given extends unknown[], Result>(
    run: (this: This, ...given: Given) => Result,
    self: This,
    ...given: Given
  ): Result {
    return run.apply(self, given);
  }
}
