/** What the function of a step receives. Its signal is made only if it is read. */
import { firstOf } from '../../base/runtime/waiting.ts';
import type { StepContext } from './calls.ts';
import type { WideAbort } from './wide-abort.ts';

export class AttemptContext implements StepContext {
  /** An own property, so that a copy by spreading has it too. A getter for each object would be much slower. */
  static readonly #lazySignal = {
    enumerable: true,
    configurable: true,
    get(this: AttemptContext): AbortSignal {
      this.#signal ??= firstOf(this.#unwanted.share(), this.#late);
      return this.#signal;
    },
  };

  readonly key: string;
  readonly token: number;
  readonly attempt: number;
  declare readonly signal: AbortSignal;
  readonly #unwanted: WideAbort;
  readonly #late: AbortSignal | undefined;
  #signal: AbortSignal | undefined;

  constructor(key: string, token: number, attempt: number, unwanted: WideAbort, late: AbortSignal | undefined) {
    this.key = key;
    this.token = token;
    this.attempt = attempt;
    this.#unwanted = unwanted;
    this.#late = late;
    Object.defineProperty(this, 'signal', AttemptContext.#lazySignal);
  }
}
