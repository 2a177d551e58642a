/**
 * Brings a quiet group to its next checkpoint. Deleted rows, and the commands that wrote them, stay on disk until a later
 * checkpoint is stable, and checkpoints come only with batches. So if none follows a change, a validator orders ticks up
 * to the next one: soon if that frees much space, and otherwise in time for erasure. Validators of any release take ticks.
 */
import { QuorateError } from '../../../../base/errors.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { eraseAfterMs } from '../../../../storage/erasure.ts';
import { keepRepliesMs } from '../../../pbft/sessions.ts';

/** An early checkpoint must free this much. Pages count too, because large values are freed without a checkpoint. */
const leastBytes = 1 << 20;
const leastPages = 32;
/** How long other commands have to reach the checkpoint, in milliseconds. */
const waitMs = 5_000;

export interface ReclaimerParts extends Pick<Runtime, 'clock' | 'onError'> {
  /** The number of batches between checkpoints. */
  readonly interval: number;
  /** Returns the number of pages that only checkpoints still refer to. */
  readonly deadPages: () => number;
  /** Returns how many validators tick before this node, or Infinity if it is not a validator. */
  readonly rank: () => number;
  readonly tick: () => Promise<unknown>;
  /** Each tick is a flush of the disk. A primary can replace all but the first, which advances the time. */
  readonly fill: () => void;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  readonly #alarm: Alarm;
  /** The most bytes in use since the last checkpoint. That is unknown for the batches before a start. */
  #mostBytes = Number.POSITIVE_INFINITY;
  /** The agreed time of the last change. */
  #changedAt = Number.NEGATIVE_INFINITY;
  // The next three times are on the monotonic clock.
  #dueAt = Number.POSITIVE_INFINITY;
  #wastefulSince = Number.POSITIVE_INFINITY;
  #tickedAt = Number.NEGATIVE_INFINITY;
  #isTicking = false;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.clock, () => this.#tick());
  }

  /** Plans the ticks, at the start and after each batch. A batch that only advances time is no change, so ticks end. */
  onExecuted(
    { seq, time }: { readonly seq: number; readonly time: number },
    usedBytes: number,
    isChange: boolean,
  ): void {
    const { clock, interval, deadPages } = this.#parts;
    const isCheckpoint = seq % interval === 0;
    if (isChange) this.#changedAt = time;
    if (isCheckpoint) this.#dueAt = Number.POSITIVE_INFINITY;
    // A checkpoint holds the recent replies, so another one must follow it.
    if (isChange || (isCheckpoint && time - this.#changedAt < keepRepliesMs))
      this.#dueAt = Math.min(this.#dueAt, clock.now() + eraseAfterMs);
    this.#mostBytes = isCheckpoint ? usedBytes : Math.max(this.#mostBytes, usedBytes);
    const freesMuch = this.#mostBytes - usedBytes >= leastBytes && deadPages() >= leastPages;
    this.#wastefulSince = freesMuch ? Math.min(this.#wastefulSince, clock.now()) : Number.POSITIVE_INFINITY;
    if (!this.#isTicking) this.#plan();
  }

  stop(): void {
    this.#dueAt = this.#wastefulSince = Number.POSITIVE_INFINITY;
    this.#alarm.cancel();
  }

  get #wantedAt(): number {
    return Math.min(this.#dueAt, this.#wastefulSince);
  }

  #plan(): void {
    this.#alarm.set(Math.max(this.#wantedAt, this.#tickedAt) + waitMs * (1 + this.#parts.rank()));
  }

  async #tick(): Promise<void> {
    const { clock, interval, tick, fill, onError } = this.#parts;
    this.#isTicking = true;
    try {
      for (let ticks = 0; this.#wantedAt <= clock.now() && ticks < interval; ticks++) {
        if (ticks === 1) fill();
        await tick();
      }
    } catch (error) {
      // Without a quorum there is no checkpoint. The next alarm tries again.
      if (!(error instanceof QuorateError)) onError(error, 'removing deleted rows from the disk');
    }
    this.#isTicking = false;
    this.#tickedAt = clock.now();
    this.#plan();
  }
}
