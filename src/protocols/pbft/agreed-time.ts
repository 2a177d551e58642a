/**
 * The clock whose time the replicas agree on with each batch.
 *
 * Intuition: the clock advances with the monotonic clock, and slews toward the wall clock by at most a tenth of the
 * elapsed time. So it neither stops nor jumps when a wall clock is set. No lease is lost to slewing, because holders
 * leave a tenth of their lease unused. A replica that checks a proposed time uses the same clock.
 *
 * At every replica, a view starts from the last agreed time. So a malicious primary can gain the skew that backups
 * tolerate only once, not with each batch, and a new primary continues from the time of the previous one.
 * A replica that has just started uses the later of its wall clock and the time in its log, unless it
 * leads a new epoch (`takeOverClock`).
 */
import type { Now } from './effects.ts';
import type { Batch } from './messages.ts';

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
/** An older state shows that the group stood still meanwhile, so a new primary starts from its wall clock. */
const maxTakenLagMs = 60_000;

export function readClock({ time, at }: ClockReading, { monotonicMs, wallMs }: Now): ClockReading {
  const passed = Math.max(0, monotonicMs - at);
  const behind = wallMs - time - passed;
  if (behind > stepMs) return { time: wallMs, at: monotonicMs };
  const correction = Math.min(Math.max(behind, -slew * passed), slew * passed);
  return { time: time + passed + correction, at: monotonicMs };
}

/** Returns the time that this replica would propose now. */
export function proposedTime(known: Timekeeping, now: Now): number {
  const from = known.clock ?? known.agreed;
  if (from !== undefined) known.clock = readClock(from, now);
  return Math.max(known.replicated.time, Math.floor(known.clock?.time ?? now.wallMs));
}

/** Returns true if this replica accepts a proposed time. It tolerates a difference of `skewMs`. */
export function isTimely(known: Timekeeping, time: number, now: Now, skewMs: number): boolean {
  const own = proposedTime(known, now);
  // Measure from the clock. The agreed time may be ahead of it already, and each batch would add the skew again.
  const latest = Math.max(own, (known.clock?.time ?? own) + skewMs);
  return time >= own - skewMs && time <= latest;
}

/**
 * Continues from the last agreed time, in a new primary that has seen no batch being decided. Agreed time may lag after
 * an outage, and a jump to the wall clock would end leases that their holders still count on.
 */
export function takeOverClock(known: Timekeeping, { monotonicMs, wallMs }: Now): void {
  const { time } = known.replicated;
  if (wallMs - time < maxTakenLagMs) known.agreed ??= { time, at: monotonicMs };
}

/** Records the agreed time. Call it for each executed batch that was proposed in this view, and seen at `seenAt`. */
export function noteAgreed(known: Timekeeping, { time }: Batch, seenAt: number): void {
  if (time === 0) return; // A null batch. Other empty batches count: they set the time too.
  // A primary can send a batch long before those that precede it. Their time was not yet valid at `seenAt`.
  if (time === known.replicated.time) known.agreed = { time, at: seenAt };
}
