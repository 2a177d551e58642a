/** A held task that may be what ends its processes. It runs only inside the gate of `client/suspects.ts`. */

import { delay } from '../../../../base/runtime/clock.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import { graceMs, type Store } from '../../../store/store.ts';

/** How long a suspect may keep a worker from other tasks. */
const maxGateWaitMs = 250;

/** The crash count of a task and its limit, under the names that users know. */
type Suspect = { readonly losses?: number | undefined; readonly maxLosses?: number | undefined };

export class CrashIsolation {
  readonly #store: Store;
  readonly #record: Suspect;
  readonly #recordBegun: (begun: boolean) => Promise<void>;
  readonly #over = new AbortController();
  #permit: Disposable | undefined;
  #last: Promise<unknown> = Promise.resolve();

  /** `recordBegun` records with the validators whether the work is under way. */
  constructor(store: Store, record: Suspect, recordBegun: (begun: boolean) => Promise<void>) {
    this.#store = store;
    this.#record = record;
    this.#recordBegun = recordBegun;
  }

  /** Resolves with false if other suspects are in the way. */
  async begin(signal: AbortSignal): Promise<boolean> {
    using late = new Deadline(this.#store.clock, maxGateWaitMs);
    try {
      await this.#enter(firstOf(signal, late.signal));
      return true;
    } catch (error) {
      if (error === late.signal.reason) return false;
      throw error;
    }
  }

  /** Lets other suspects run once this one has only waited for `graceMs`. */
  suspend(): Promise<void> {
    return this.#serialized(async () => {
      if (this.#permit === undefined) return;
      await delay(this.#store.clock, graceMs, this.#over.signal);
      if (this.#over.signal.aborted) return;
      await this.#recordBegun(false);
      this.#leave();
    });
  }

  resume(): Promise<void> {
    return this.#serialized(async () => {
      if (this.#permit === undefined) await this.#enter();
    });
  }

  end(reason?: unknown): void {
    this.#over.abort(reason);
    this.#leave();
  }

  async #enter(signal?: AbortSignal): Promise<void> {
    const { losses = 0, maxLosses } = this.#record;
    const over = this.#over.signal;
    this.#permit = await this.#store.suspects.enter(losses, maxLosses, firstOf(over, signal));
    if (over.aborted) this.#leave();
    over.throwIfAborted();
    await this.#recordBegun(true);
  }

  #leave(): void {
    this.#permit?.[Symbol.dispose]();
    this.#permit = undefined;
  }

  #serialized(step: () => Promise<void>): Promise<void> {
    const stepped = this.#last.then(step);
    this.#last = Promise.allSettled([stepped]);
    return stepped;
  }
}
