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
  /** For each write in progress, a function that returns its time so far. */
  readonly #current = new Set<() => number>();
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
    const soFar = Math.max(...[...this.#current].map((timeOf) => timeOf()));
    if (soFar >= stalledMs) return soFar;
    const since = this.#clock.now() - keptMs;
    const times = this.#writes.flatMap(({ at, ms }) => (at > since ? [ms] : []));
    return times.length < fewestWrites ? undefined : times.sort((a, b) => a - b)[(times.length - 1) >> 1];
  }

  onWrite(bytes: number): () => void {
    if (this.#current.size === 0) this.#probe.set(this.#clock.now() + probeMs);
    const began = this.#unblockedMs;
    const soFar = (): number => (this.#unblockedMs - began) / Math.max(1, bytes / unitBytes);
    this.#current.add(soFar);
    return () => {
      if (this.#writes.push({ at: this.#clock.now(), ms: soFar() }) > keptWrites) this.#writes.shift();
      this.#current.delete(soFar);
      // Unlike `cancel`, this leaves the timer for the next write.
      if (this.#current.size === 0) this.#probe.set(Number.POSITIVE_INFINITY);
    };
  }

  /** A clock that stands still while the timer is overdue. */
  get #unblockedMs(): number {
    return Math.min(this.#clock.now(), this.#probe.at) - this.#blockedMs;
  }

  onDurable(): void {}

  onFailed(): void {
    this.#current.clear();
    this.#probe.cancel();
  }
}
