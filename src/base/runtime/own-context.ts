/** Keeps the `AsyncLocalStorage` of one call from reaching the code that runs for another. */
import { AsyncResource } from 'node:async_hooks';

/** Runs functions in the asynchronous context in which it was created. */
export class OwnContext {
  readonly #origin = new AsyncResource('quorate');

  run<This, Given extends unknown[], Result>(
    work: (this: This, ...given: Given) => Result,
    self: This,
    ...given: Given
  ): Result {
    // Each call needs its own resource: under `--no-async-context-frame`, `enterWith` changes one for good.
    return this.#origin.runInAsyncScope(newResource, undefined).runInAsyncScope(work, self, ...given);
  }
}

const newResource = (): AsyncResource => new AsyncResource('quorate');
