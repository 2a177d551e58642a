/**
 * The first attempt of a step that the code has yet to make. The client gets it with the previous outcome, and so
 * begins the step without a round trip. It ends the invocation at once if its code does something else.
 */

import { ignorePromise } from '../../base/catching.ts';
import type { EagerPermit } from '../../base/forwarding.ts';
import type { Worker } from './worker.ts';

export class EagerStep {
  readonly use: EagerPermit['use'];
  readonly release: EagerPermit['release'];
  readonly #unwanted = new AbortController();
  #result: Promise<unknown> | undefined;

  constructor({ use, release }: EagerPermit, worker: Worker, parent: number, token: number) {
    this.use = use;
    this.release = release;
    this.#result = worker.invoke(
      'workflow',
      { type: 'step', call: -1, parent, token, attempt: 1 },
      this.#unwanted.signal,
    );
    ignorePromise(this.#result); // It may fail before it is adopted.
  }

  /** Returns the outcome to the first attempt that asks, and undefined to a retry. */
  adopt(signal: AbortSignal): Promise<unknown> | undefined {
    const result = this.#result;
    if (result === undefined) return undefined;
    this.#result = undefined;
    const abort = (): void => this.#unwanted.abort(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort);
    return result.finally(() => signal.removeEventListener('abort', abort));
  }

  /** Call it if the run is over here before the client has answered. */
  drop(): void {
    this.#unwanted.abort();
    this.release();
  }
}
