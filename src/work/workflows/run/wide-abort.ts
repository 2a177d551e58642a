/** How many users share one signal. */
const usersPerSignal = 64;

/**
 * An `AbortController` that makes a signal only for those who ask. Most steps need none, and making one costs more than
 * a short step. Adding a listener to a signal takes time in proportion to those that it has, so 100,000 concurrent steps
 * cannot share one either.
 */
export class WideAbort {
  aborted = false;
  #reason: unknown;
  #listeners: Set<() => void> | undefined;
  #signal: AbortSignal | undefined;
  #users = 0;

  /** Returns a signal for one more user. */
  share(): AbortSignal {
    if (this.aborted) return AbortSignal.abort(this.#reason);
    if (this.#users++ % usersPerSignal === 0) {
      const controller = new AbortController();
      this.#signal = controller.signal;
      this.listen(() => controller.abort(this.#reason));
    }
    return this.#signal as AbortSignal;
  }

  /** Calls the listener once: at the abort, or now if that has happened. */
  listen(listener: () => void): void {
    if (this.aborted) listener();
    else {
      this.#listeners ??= new Set();
      this.#listeners.add(listener);
    }
  }

  unlisten(listener: () => void): void {
    this.#listeners?.delete(listener);
  }

  /** Resolves at the abort. Rejects if `signal` aborts first. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const onOwn = (): void => {
        signal?.removeEventListener('abort', onOther);
        resolve();
      };
      const onOther = (): void => {
        this.unlisten(onOwn);
        reject(signal?.reason);
      };
      signal?.addEventListener('abort', onOther, { once: true });
      this.listen(onOwn);
    });
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.#reason;
  }

  abort(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.#reason = reason;
    if (this.#listeners !== undefined) for (const listener of this.#listeners) listener();
    this.#listeners = undefined;
  }
}
