/**
 * Stops the parts of a mesh in reverse order when the mesh stops or fails to start.
 *
 * A part is added before it starts, so that it is also stopped if its start fails halfway. Its `stop` must handle that
 * case.
 */
export class Lifecycle {
  readonly #parts: { readonly name: string; readonly stop: () => Promise<void> | void }[] = [];
  readonly #onStopError: (part: string, error: unknown) => void;
  readonly #begun = new AbortController();
  #stopping: Promise<void> | undefined;

  constructor(onStopError: (part: string, error: unknown) => void) {
    this.#onStopError = onStopError;
  }

  /** Aborts when the first part is about to stop. */
  get signal(): AbortSignal {
    return this.#begun.signal;
  }

  add(name: string, stop: () => Promise<void> | void): void {
    this.#parts.push({ name, stop });
  }

  /** Stops all parts. Idempotent. If one part fails to stop, the error is reported and the others are still stopped. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stopAll();
    return this.#stopping;
  }

  async #stopAll(): Promise<void> {
    this.#begun.abort();
    for (let part = this.#parts.pop(); part !== undefined; part = this.#parts.pop()) {
      try {
        await part.stop();
      } catch (error) {
        this.#onStopError(part.name, error);
      }
    }
  }
}
