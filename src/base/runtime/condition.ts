/** A condition variable. A `notify` while nobody waits is lost, so check the awaited state just before each `wait`. */
export class Condition {
  #next: PromiseWithResolvers<void> | undefined;

  /** Resolves at the next `notify`. */
  wait(): Promise<void> {
    this.#next ??= Promise.withResolvers();
    return this.#next.promise;
  }

  readonly notify = (): void => {
    this.#next?.resolve();
    this.#next = undefined;
  };
}
