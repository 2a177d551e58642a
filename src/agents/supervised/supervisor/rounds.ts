/** Schedules the work of the supervisor, so that a flood of changes leaves time for everything else. */
import type { Clock, Timer } from '../../../base/runtime/clock.ts';

/** The shortest interval between rounds. Milliseconds. */
const paceMs = 100;
/** The most batches between two pauses of `paceMs`. */
const maxTurns = 1_000;

export class Rounds {
  readonly #clock: Clock;
  readonly #work: { round(): void; batch(): void };
  #isBatchDue = false;
  /** The number of batches since `#turnsSince` (`clock.now`). */
  #turns = 0;
  #turnsSince = Number.NEGATIVE_INFINITY;
  #roundAt = Number.NEGATIVE_INFINITY;
  #nextRound: Timer | undefined;
  #hasStopped = false;

  constructor(clock: Clock, work: { round(): void; batch(): void }) {
    this.#clock = clock;
    this.#work = work;
  }

  stop(): void {
    this.#hasStopped = true;
    this.#nextRound?.cancel();
  }

  /** Runs a round now, or `paceMs` after the last one. */
  round(): void {
    if (this.#hasStopped) return;
    const waitMs = this.#roundAt + paceMs - this.#clock.now();
    const begin = (): void => {
      this.#nextRound?.cancel();
      this.#nextRound = undefined;
      this.#roundAt = this.#clock.now();
      this.#work.round();
    };
    if (waitMs <= 0) begin();
    else this.#nextRound ??= this.#clock.after(waitMs, begin);
  }

  /** Runs one batch for all the calls until then. */
  batch(): void {
    if (this.#isBatchDue || this.#hasStopped) return;
    this.#isBatchDue = true;
    const clock = this.#clock;
    if (clock.now() >= this.#turnsSince + paceMs) {
      this.#turnsSince = clock.now();
      this.#turns = 0;
    }
    this.#turns += 1;
    // Each write triggers another batch. If that loops, yield to other work.
    const soon = this.#turns <= maxTurns ? queueMicrotask : (run: () => void) => clock.after(paceMs, run);
    soon(() => {
      this.#isBatchDue = false;
      if (this.#hasStopped) return;
      const began = clock.now();
      this.#work.batch();
      // A slow batch counts as many, and its duration does not count towards the pause.
      const tookMs = clock.now() - began;
      this.#turns += (maxTurns * tookMs) / paceMs;
      this.#turnsSince += tookMs;
    });
  }
}
