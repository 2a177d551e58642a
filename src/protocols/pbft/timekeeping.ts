/**
 * The time that a replica proposes, and the times that it accepts. Both come from one clock (`agreed-time.ts`), which
 * follows the wall clocks of a quorum (`wall-clocks.ts`).
 *
 * At every replica, a view starts from the last agreed time. So a malicious primary can gain the skew that backups
 * tolerate only once, not with each batch, and a new primary continues from the time of the previous one.
 * A replica that has just started uses the later of the wall clocks' median and the time in its log, unless it
 * leads a new epoch (`takeOverClock`).
 */
import { readClock } from './agreed-time.ts';
import type { Now } from './effects.ts';
import type { Batch } from './messages.ts';
import type { ReplicaState } from './state.ts';
import { medianWallTime, wallTimeNear } from './wall-clocks.ts';

/** An older state shows that the group stood still meanwhile, so a new primary starts from the wall clocks. */
const maxTakenLagMs = 60_000;

/** Returns false while this replica has only its own wall clock to go by. It must not propose a time then. */
export const knowsTime = (state: ReplicaState, now: Now): boolean =>
  (state.clock ?? state.agreed ?? medianWallTime(state, now)) !== undefined;

/** Returns the time that this replica would propose now. */
export function proposedTime(state: ReplicaState, now: Now): number {
  const from = state.clock ?? state.agreed;
  if (from !== undefined) {
    const { monotonicMs } = now;
    state.clock = readClock(from, { monotonicMs, wallMs: wallTimeNear(from.time + monotonicMs - from.at, state, now) });
  }
  return Math.max(state.replicated.time, Math.floor(state.clock?.time ?? medianWallTime(state, now) ?? now.wallMs));
}

/** Returns true if this replica accepts a proposed time. It tolerates a difference of `skewMs`. */
export function isTimely(state: ReplicaState, time: number, now: Now, skewMs: number): boolean {
  const own = proposedTime(state, now);
  // Measure from the clock. The agreed time may be ahead of it already, and each batch would add the skew again.
  const latest = Math.max(own, (state.clock?.time ?? own) + skewMs);
  return time >= own - skewMs && time <= latest;
}

/**
 * Continues from the last agreed time, in a new primary that has seen no batch being decided. Agreed time may lag after
 * an outage, and a jump to the wall clock would end leases that their holders still count on.
 */
export function takeOverClock(state: ReplicaState, now: Now): void {
  const { time } = state.replicated;
  const lagMs = (medianWallTime(state, now) ?? now.wallMs) - time;
  if (lagMs < maxTakenLagMs) state.agreed ??= { time, at: now.monotonicMs };
}

/** Records the agreed time. Call it for each executed batch that was proposed in this view, and seen at `seenAt`. */
export function noteAgreed(state: ReplicaState, { time }: Batch, seenAt: number): void {
  if (time === 0) return; // A null batch. Other empty batches count: they set the time too.
  // A primary can send a batch long before those that precede it. Their time was not yet valid at `seenAt`.
  if (time === state.replicated.time) state.agreed = { time, at: seenAt };
}
