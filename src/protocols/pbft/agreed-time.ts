/**
 * The clock behind agreed time, in a single process as well as in a replica (`timekeeping.ts`).
 *
 * Intuition: the clock advances with the monotonic clock, and slews toward the wall clock by at most a tenth of the
 * elapsed time. So it neither stops nor jumps when a wall clock is set. No lease is lost to slewing, because holders
 * leave a tenth of their lease unused.
 */
import type { Now } from './effects.ts';

/** A time, and the reading of the monotonic clock at which it was correct. */
export interface ClockReading {
  readonly time: number;
  readonly at: number;
}

/** The time-related state of a replica. */
export interface Timekeeping {
  readonly replicated: { readonly time: number };
  /** The last time agreed on since this replica started. */
  agreed: ClockReading | undefined;
  /** This replica's estimate of the agreed time. Each view resets it to `agreed`. */
  clock: ClockReading | undefined;
}

/** The fraction by which the clock may run faster or slower than the monotonic clock. */
const slew = 0.1;
/** A clock that lags the wall clock by more than this jumps to it: the machine slept, or started with a wrong time. */
const stepMs = 3_600_000;

export function readClock({ time, at }: ClockReading, { monotonicMs, wallMs }: Now): ClockReading {
  const passed = Math.max(0, monotonicMs - at);
  const behind = wallMs - time - passed;
  if (behind > stepMs) return { time: wallMs, at: monotonicMs };
  const correction = Math.min(Math.max(behind, -slew * passed), slew * passed);
  return { time: time + passed + correction, at: monotonicMs };
}
