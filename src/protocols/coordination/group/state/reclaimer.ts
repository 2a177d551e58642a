/**
 * Gives the disk space of deleted rows back in a quiet group. Their pages stay until a later checkpoint is stable, and
 * checkpoints come only with batches. So if much was deleted and no checkpoint follows, a validator orders ticks up to
 * the next one. Validators of any release take those.
 */
import { QuorateError } from '../../../../base/errors.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';

/** What is worth a checkpoint. The pages tell rows from large values, whose space returns without one. */
const leastBytes = 1 << 20;
const leastPages = 32;
/** How long other commands have to reach the checkpoint, in milliseconds. */
const waitMs = 5_000;

export interface ReclaimerParts {
  readonly clock: Clock;
  /** Batches between checkpoints. */
  readonly interval: number;
  /** The pages that only checkpoints have. */
  readonly deadPages: () => number;
  /** How many validators tick before this one. Infinity if it is none. */
  readonly rank: () => number;
  readonly tick: () => Promise<unknown>;
  readonly onError: (error: unknown, where: string) => void;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  readonly #alarm: Alarm;
  /** The most bytes in use since the last checkpoint. That is unknown for the batches before a start. */
  #mostBytes = Number.POSITIVE_INFINITY;
  #isDue = false;
  #isTicking = false;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.#tick());
  }

  /** Call it at the start, and after each batch. */
  onExecuted(seq: number, usedBytes: number): void {
    const { interval, deadPages } = this.#parts;
    this.#mostBytes = seq % interval === 0 ? usedBytes : Math.max(this.#mostBytes, usedBytes);
    this.#isDue = this.#mostBytes - usedBytes >= leastBytes && deadPages() >= leastPages;
    if (!this.#isDue) this.#alarm.set(Number.POSITIVE_INFINITY);
    else if (!this.#isTicking) this.#plan();
  }

  stop(): void {
    this.#isDue = false;
    this.#alarm.cancel();
  }

  #plan(): void {
    const { clock, rank } = this.#parts;
    this.#alarm.setBy(clock.now() + waitMs * (1 + rank()));
  }

  async #tick(): Promise<void> {
    const { interval, tick, onError } = this.#parts;
    this.#isTicking = true;
    try {
      for (let ticks = 0; this.#isDue && ticks < interval; ticks++) await tick();
    } catch (error) {
      // Without a quorum there is no checkpoint. It is tried again.
      if (!(error instanceof QuorateError)) onError(error, 'giving back the space of deleted rows');
    }
    this.#isTicking = false;
    if (this.#isDue) this.#plan();
  }
}
