/**
 * The clock behind agreed time, in a single process as well as in a replica (`timekeeping.ts`).
 *
 * Intuition: the clock advances with the monotonic clock, and slews toward the wall clock by at most a tenth of the
 * elapsed time. So it neither stops nor jumps when a wall clock is set. No lease is lost to slewing, because holders
 * leave a tenth of their lease unused. The agreed *date* is that time plus an offset, which takes up any difference
 * from the wall clock that is too large to slew away.
 */
import type { Now } from './effects.ts';

/** A time, and the reading of the monotonic clock at which it was correct. */
export interface ClockReading {
  readonly time: number;
  readonly at: number;
  /** The date less the time. Default 0. */
  readonly dateOffset?: number;
}

/** The time-related state of a replica. */
export interface Timekeeping {
  /** The last time agreed on since this replica started. */
  agreed: ClockReading | undefined;
  /** This replica's estimate of the agreed time. Each view resets it to `agreed`. */
  clock: ClockReading | undefined;
  /** When `clock` got an offset that no batch has confirmed yet, on the monotonic clock. */
  correctedAt?: number | undefined;
  /** Since when the peers' wall clocks, but not this replica's, have been far behind the date. */
  outvotedSince?: number | undefined;
}

/** The fraction by which the clock may run faster or slower than the monotonic clock. */
const slew = 0.1;
/** The largest difference from the wall clock that is slewed away. That takes 50 s. */
export const maxSlewedMs = 5_000;
/** Where no date is kept, the time itself jumps to a wall clock that is further ahead than this. */
const stepMs = 3_600_000;
/** A wall clock that shows an earlier date has not been set since its machine booted. */
export const earliestDate = Date.UTC(2020, 0);

/** Returns the date that a reading leads to, if nothing corrects it. */
export const dateFrom = ({ time, at, dateOffset = 0 }: ClockReading, monotonicMs: number): number =>
  time + dateOffset + Math.max(0, monotonicMs - at);

export function readClock(reading: ClockReading, { monotonicMs: at, wallMs }: Now, keepsDate = false): ClockReading {
  const { time, dateOffset = 0 } = reading;
  const passed = Math.max(0, at - reading.at);
  const date = dateFrom(reading, at);
  const behind = keepsDate && wallMs < earliestDate && date >= earliestDate ? 0 : wallMs - date;
  if (keepsDate && Math.abs(behind) > maxSlewedMs)
    return { time: time + passed, at, dateOffset: dateOffset + Math.round(behind) };
  if (behind > stepMs) return { time: wallMs, at };
  const correction = Math.min(Math.max(behind, -slew * passed), slew * passed);
  return { time: time + passed + correction, at, dateOffset };
}
