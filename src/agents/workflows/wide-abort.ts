/** How many users share one signal. */
const usersPerSignal = 64;

/**
 * An `AbortController` for very many listeners. Adding a listener to a signal takes time in proportion to those that it
 * has, so 100,000 concurrent steps cannot share one.
 */
export class WideAbort {
  readonly #controllers: AbortController[] = [];
  #users = 0;
  #end: { readonly reason: unknown } | undefined;

  get aborted(): boolean {
    return this.#end !== undefined;
  }

  /** Returns a signal for one more user. */
  share(): AbortSignal {
    if (this.#end !== undefined) return AbortSignal.abort(this.#end.reason);
    if (this.#users++ % usersPerSignal === 0) this.#controllers.push(new AbortController());
    return (this.#controllers.at(-1) as AbortController).signal;
  }

  abort(reason: unknown): void {
    this.#end ??= { reason };
    for (const controller of this.#controllers.splice(0)) controller.abort(reason);
  }
}
