/**
 * Uploads the large values of decided batches, oldest first. It goes on while entries are written, so no entry waits
 * for the slowest request: the other validators would take that for silence, and upload the same blocks again.
 */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { ArchivedValues } from './archived-values.ts';
import type { Decided } from './backlog.ts';
import { type RoundParts, UploadRound, uploadsAtOnce } from './blocks.ts';

/** How long an entry waits for further uploads, in milliseconds. */
const gatherMs = 600;

export class BatchUploads {
  readonly round: UploadRound;
  readonly #values: ArchivedValues;
  readonly #clock: Clock;
  readonly #waiting = new Set<ValueReference>();
  readonly #running = new Set<ValueReference>();
  readonly #done = new WeakSet<ValueReference>();
  #onIdle: ((isIdle: true) => void) | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(values: ArchivedValues, clock: Clock, parts: Omit<RoundParts, 'isLate'>) {
    this.#values = values;
    this.#clock = clock;
    this.round = new UploadRound({ ...parts, isLate: () => false });
  }

  get isBusy(): boolean {
    return this.#running.size > 0;
  }

  /** Returns the first of the next batches whose values are all in the store, once there is something for an entry. */
  async advance(next: () => readonly Decided[]): Promise<Decided[]> {
    for (;;) {
      const batches = next();
      for (const value of batches.flatMap(({ values }) => values))
        if (!this.#done.has(value) && !this.#running.has(value)) this.#waiting.add(value);
      const idle = new Promise<true>((resolve) => {
        this.#onIdle = resolve;
      });
      this.#begin();
      if (this.isBusy) await within(this.#clock, gatherMs, idle);
      if (this.#failure !== undefined) throw this.#failure.error;
      const waiting = batches.findIndex(({ values }) => values.some((value) => !this.#done.has(value)));
      const ready = batches.slice(0, waiting < 0 ? undefined : waiting);
      if (!this.isBusy || ready.length > 0 || this.round.added.length > 0) return ready;
    }
  }

  /** Requests that are under way still end, but no entry may list their blocks. */
  stop(): void {
    this.#waiting.clear();
    this.round.stop();
  }

  #begin(): void {
    for (const value of this.#waiting) {
      if (this.#running.size === uploadsAtOnce || this.#failure !== undefined) break;
      this.#waiting.delete(value);
      this.#running.add(value);
      void this.#upload(value);
    }
    if (!this.isBusy) this.#onIdle?.(true);
  }

  async #upload(value: ValueReference): Promise<void> {
    try {
      if (await this.#values.upload(value, this.round)) this.#done.add(value);
    } catch (error) {
      this.#failure ??= { error };
    }
    this.#running.delete(value);
    this.#begin();
  }
}
