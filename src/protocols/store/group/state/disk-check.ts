/**
 * Reads all that a validator has on disk, before its copy counts for a change of validators. The scrubs are too slow for
 * that: the sound copies may be about to go.
 *
 * A change asks again and again until the nodes are ready, and a large disk takes long. So one check serves all
 * questions that follow each other closely.
 */
import type { Clock } from '../../../../base/runtime/clock.ts';
import { inSlices, type Sliced } from '../../../../base/runtime/slices.ts';

/** The longest gap between questions that share a check, in milliseconds. It is longer if the check took long. */
const leastGapMs = 5_000;

export class DiskCheck {
  /** What all checks have read so far. It shows that one makes progress. */
  checkedBytes = 0;
  readonly #clock: Clock;
  readonly #rounds: () => readonly Iterable<number>[];
  readonly #stopping = new AbortController();
  #gapMs = leastGapMs;
  #validUntil = Number.NEGATIVE_INFINITY;

  /** Each round checks one store, and yields the bytes that each step has read. */
  constructor(clock: Clock, rounds: () => readonly Iterable<number>[]) {
    this.#clock = clock;
    this.#rounds = rounds;
  }

  get isFresh(): boolean {
    return this.#clock.now() <= this.#validUntil;
  }

  /** Checks the disk unless that was just done, and then awaits `repair`. Calls must not overlap. */
  async run(repair: () => Promise<void>): Promise<void> {
    const clock = this.#clock;
    if (!this.isFresh) {
      const began = clock.now();
      await inSlices(clock, this.#check(), this.#stopping.signal);
      this.#gapMs = Math.max(leastGapMs, 4 * (clock.now() - began));
    }
    await repair();
    this.#validUntil = clock.now() + this.#gapMs;
  }

  stop(): void {
    this.#stopping.abort();
  }

  *#check(): Sliced<void> {
    for (const round of this.#rounds()) {
      for (const bytes of round) {
        this.checkedBytes += bytes;
        yield;
      }
    }
  }
}
