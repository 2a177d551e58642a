/**
 * Measures how long a validator's disk takes to write and sync its log.
 *
 * The end of a write is noticed late while the event loop is blocked. A timer runs beside the write, and its lateness
 * is taken off, so that a busy process is not mistaken for a slow disk.
 */
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import type { LogListener } from '../../../pbft/driver/write-ahead-log.ts';

const keptWrites = 15;
/** One or two slow writes say little about a disk. */
const fewestWrites = 3;
const keptMs = 300_000;
/** The interval of the timer, and so the most that a blocked loop adds to a write. */
const probeMs = 50;
/** A larger write counts with its time for this many bytes. */
const unitBytes = 1 << 20;
/** A write that has been in progress for this long counts at once, because it may never end. */
const stalledMs = 5_000;

export class SyncTimes implements LogListener {
  readonly #clock: Clock;
  readonly #probe: Alarm;
  readonly #writes: { readonly at: number; readonly ms: number }[] = [];
  /** Returns the time of the write in progress so far. */
  #current: (() => number) | undefined;
  #blockedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#probe = new Alarm(clock, (dueAt) => {
      this.#blockedMs += clock.now() - dueAt;
      this.#probe.set(clock.now() + probeMs);
    });
  }

  /** The median of the recent writes in milliseconds, or undefined if there were too few. */
  get typicalMs(): number | undefined {
    const soFar = this.#current?.() ?? 0;
    if (soFar >= stalledMs) return soFar;
    const since = this.#clock.now() - keptMs;
    const times = this.#writes.flatMap(({ at, ms }) => (at > since ? [ms] : []));
    return times.length < fewestWrites ? undefined : times.sort((a, b) => a - b)[(times.length - 1) >> 1];
  }

  onWrite(bytes: number): () => void {
    const began = this.#clock.now();
    this.#blockedMs = 0;
    this.#probe.set(began + probeMs);
    const soFar = (): number =>
      (Math.min(this.#clock.now(), this.#probe.at) - began - this.#blockedMs) / Math.max(1, bytes / unitBytes);
    this.#current = soFar;
    return () => {
      if (this.#writes.push({ at: this.#clock.now(), ms: soFar() }) > keptWrites) this.#writes.shift();
      this.#current = undefined;
      // Unlike `cancel`, this leaves the timer for the next write.
      this.#probe.set(Number.POSITIVE_INFINITY);
    };
  }

  onDurable(): void {}

  onFailed(): void {
    this.#current = undefined;
    this.#probe.cancel();
  }
}
