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
