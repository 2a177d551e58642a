/** The runs that the present code of this process has left stuck. Another try with that code would be in vain. */

import type { Clock } from '../../../base/runtime/clock.ts';

/** A run is not stuck while another host tries it, so a refusal must outlast that try. Milliseconds. */
const keepMs = 600_000;

export class Refusals {
  /** Counts the changes of the code. */
  generation = 0;
  readonly #clock: Clock;
  /** When each run was last known to be stuck (`clock.now`). */
  readonly #stuckAt = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Pass the generation in which the execution began. A refusal by earlier code does not count. */
  add(id: string, generation: number): void {
    if (generation === this.generation) this.#stuckAt.set(id, this.#clock.now());
  }

  has(id: string): boolean {
    return this.#stuckAt.has(id);
  }

  /** Call it when the code may have changed. */
  clear(): void {
    this.generation += 1;
    this.#stuckAt.clear();
  }

  /** Keeps the refusals of these runs, and forgets those of runs that have long ceased to be stuck. */
  review(stuck: ReadonlySet<string>): void {
    const now = this.#clock.now();
    for (const [id, at] of this.#stuckAt) {
      if (stuck.has(id)) this.#stuckAt.set(id, now);
      else if (at + keepMs < now) this.#stuckAt.delete(id);
    }
  }
}
