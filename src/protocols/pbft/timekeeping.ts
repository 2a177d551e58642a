/**
 * The time that a replica proposes, and the times that it accepts. Both come from one clock (`agreed-time.ts`), which
 * follows the wall clocks of a quorum. Validators tell each other their wall clocks with each status.
 *
 * At every replica, a view starts from the last agreed time. So a malicious primary can gain the skew that backups
 * tolerate only once, not with each batch, and a new primary continues from the time of the previous one.
 * A replica that has just started adds the time that the group stood still, by the median of the wall clocks, unless it
 * leads a new epoch (`takeOverClock`). The date of a batch is proposed and checked like its time.
 *
 * Intuition: agreed time cannot go back, so no single clock may move it. A replica corrects its estimate only as far as
 * a quorum of wall clocks says that it is off. It keeps each peer's clock relative to its own monotonic clock, so a
 * jump of its own wall clock changes one vote only.
 */

import { Reader, Writer } from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type ClockReading, dateFrom, maxSlewedMs, readClock } from './agreed-time.ts';
import type { Now } from './effects.ts';
import { isValidator, quorumOf } from './group.ts';
import type { Batch, StatePart } from './messages.ts';
import { peerOf, type ReplicaState, send, type Turn } from './state.ts';

/** An older state shows that the group stood still meanwhile, so a new primary starts from the wall clocks. */
const maxTakenLagMs = 60_000;

/** Returns false while this replica has only its own wall clock to go by. It must not propose a time then. */
export const knowsTime = (state: ReplicaState, now: Now): boolean =>
  (state.clock ?? state.agreed ?? medianWallTime(state, now)) !== undefined;

/** A standstill counts for at most this long, so that a boot with a clock far ahead does not end every retention. */
const maxStandstillMs = 2 * 86_400_000;
/** Within this time, all validators hear of a wall clock that was set. */
const hearingMs = 10_000;

type Times = Pick<Batch, 'time' | 'dateOffset'>;

const keepsDate = ({ replicated }: ReplicaState): boolean => replicated.application.dateOffset !== undefined;
const hasJustStarted = ({ clock, agreed }: ReplicaState): boolean => (clock ?? agreed) === undefined;

/** Returns this replica's estimate of the agreed time, and of the date's offset from it. */
export function estimatedTime(state: ReplicaState, now: Now): Times {
  const from = state.clock ?? state.agreed;
  if (from !== undefined) {
    const { monotonicMs } = now;
    const wallMs = followedWallTime(dateFrom(from, monotonicMs), state, now);
    state.clock = readClock(from, { monotonicMs, wallMs }, keepsDate(state));
    if ((state.clock.dateOffset ?? 0) !== (from.dateOffset ?? 0)) state.correctedAt = monotonicMs;
  }
  const { time, dateOffset = 0 } = state.clock ?? afterStandstill(state, now, Number.POSITIVE_INFINITY);
  return { time: Math.max(state.replicated.time, Math.floor(time)), dateOffset };
}

/** Returns the time and the offset for a batch that this replica proposes now. */
export function proposedTime(state: ReplicaState, now: Now): Times {
  const { time, application } = state.replicated;
  if (hasJustStarted(state) && keepsDate(state) && time > 0) {
    // The wall clocks may have been set meanwhile, and the holder of a lock may have outlived the restart.
    const sparesLeases = estimatedTime(state, now).time - time > maxTakenLagMs && application.hasLeases === true;
    state.clock = afterStandstill(state, now, sparesLeases ? 0 : maxStandstillMs);
  }
  return estimatedTime(state, now);
}

/** Returns the first reading of a replica. Up to `maxMs` since the end of its log count as time; the offset has the rest. */
function afterStandstill(state: ReplicaState, now: Now, maxMs: number): ClockReading {
  const { time, application } = state.replicated;
  const { dateOffset = 0 } = application;
  const { monotonicMs } = now;
  const lastDate = time + dateOffset;
  const median = medianWallTime(state, now) ?? now.wallMs;
  const reading = { time: time + Math.min(Math.max(median - lastDate, 0), maxMs), at: monotonicMs, dateOffset };
  // The lower median can be the one wrong clock of two, so only a quorum sets the date back.
  const wallMs = median < lastDate ? wallTimeNear(lastDate, state, now) : median;
  return readClock(reading, { monotonicMs, wallMs }, keepsDate(state));
}

/** Returns true if this replica accepts the time and the date of a batch. It tolerates a difference of `skewMs`. */
export function isTimely(state: ReplicaState, { time, dateOffset }: Times, now: Now, skewMs: number): boolean {
  const own = estimatedTime(state, now);
  // Measure from the clock. The agreed time may be ahead of it already, and each batch would add the skew again.
  const latest = Math.max(own.time, (state.clock?.time ?? own.time) + skewMs);
  const isDateNear = Math.abs(time + dateOffset - own.time - own.dateOffset) <= skewMs;
  // The primary need not count all of a standstill.
  if (hasJustStarted(state) && keepsDate(state)) return time <= latest && isDateNear;
  if (time < own.time - skewMs || time > latest) return false;
  if (dateOffset === own.dateOffset) return true;
  if (state.correctedAt === undefined) return false;
  const mayBeUnheard = now.monotonicMs - state.correctedAt < hearingMs;
  return isDateNear || (mayBeUnheard && dateOffset === state.agreed?.dateOffset);
}

/**
 * Continues from the last agreed time, in a new primary that has seen no batch being decided. Agreed time may lag after
 * an outage, and a jump to the wall clock would end leases that their holders still count on.
 */
export function takeOverClock(state: ReplicaState, now: Now): void {
  const { time, application } = state.replicated;
  const { dateOffset = 0 } = application;
  const lagMs = (medianWallTime(state, now) ?? now.wallMs) - time - dateOffset;
  if (lagMs < maxTakenLagMs) state.agreed ??= { time, at: now.monotonicMs, dateOffset };
}

/** Records the agreed time. Call it for each executed batch that was proposed in this view, and seen at `seenAt`. */
export function noteAgreed(state: ReplicaState, { time, dateOffset }: Batch, seenAt: number): void {
  if (time === 0) return; // A null batch. Other empty batches count: they set the time too.
  // A primary can send a batch long before those that precede it. Their time was not yet valid at `seenAt`.
  if (time !== state.replicated.time) return;
  state.agreed = { time, at: seenAt, dateOffset };
  const { clock, correctedAt } = state;
  if (clock === undefined || correctedAt === undefined) return;
  const date = dateFrom(clock, clock.at);
  if (Math.abs(date - dateFrom(state.agreed, clock.at)) > maxSlewedMs) return;
  // The group has the same date, so its offset replaces this replica's. They differ much if only this one was suspended.
  state.clock = { time: date - dateOffset, at: clock.at, dateOffset };
  state.correctedAt = undefined;
}

/** Within this distance the own clock is used, because those of peers seem late by the delay of the network. */
const toleranceMs = 1_000;
/** Sending a clock is optional. A peer that has sent this many statuses without one votes for the own clock. */
const maxStatusesWithoutClock = 3;

/** No state is fetched for this sequence. So a peer that reads no clocks ignores one in this form. */
export const clockSeq = 0;
const [telling, asking] = [0, 1];

const clockMessage = ({ wallMs }: Now, part: number): StatePart => ({
  type: 'statePart',
  seq: clockSeq,
  part,
  bytes: new Writer().uint(Math.max(0, Math.round(wallMs))).finish(),
});

/** Sends this replica's clock. While it knows too few others, it asks for theirs. */
export function tellClock({ state, now, effects }: Turn, to: readonly NodeId[]): void {
  if (!isValidator(state.group, state.self)) return;
  effects.push({ type: 'send', to, message: clockMessage(now, votesOf(state, now) === undefined ? asking : telling) });
}

export function onClock(turn: Turn, from: NodeId, { part, bytes }: StatePart): void {
  const { state, now } = turn;
  const reader = new Reader(bytes);
  const wallMs = reader.uint();
  if (!reader.complete || !isValidator(state.group, from)) return;
  peerOf(turn, from).clockOffset = wallMs - now.monotonicMs;
  if (part === asking) send(turn, from, clockMessage(now, telling));
}

/** Returns what the known wall clocks show now, in rising order, if they are a quorum. */
function votesOf({ group, self, peers }: ReplicaState, { monotonicMs, wallMs }: Now): number[] | undefined {
  const votes: number[] = [];
  for (const id of group.validators) {
    const { clockOffset, statuses = 0 } = peers.get(id) ?? {};
    if (id !== self && clockOffset !== undefined) votes.push(monotonicMs + clockOffset);
    else if (id === self || statuses >= maxStatusesWithoutClock) votes.push(wallMs);
  }
  return votes.length < quorumOf(group) ? undefined : votes.sort((a, b) => a - b);
}

const preferringOwn = (time: number, { wallMs }: Now): number =>
  Math.abs(wallMs - time) <= toleranceMs ? wallMs : time;

/** Returns the time to start from: the lower median of the clocks. Undefined while too few of them are known. */
function medianWallTime(state: ReplicaState, now: Now): number | undefined {
  const votes = votesOf(state, now);
  return votes && preferringOwn(votes[(votes.length - 1) >> 1] as number, now);
}

/** Returns the time nearest to `estimate` that no quorum of clocks is ahead of, and that none is behind. */
function wallTimeNear(estimate: number, state: ReplicaState, now: Now): number {
  const votes = votesOf(state, now);
  if (votes === undefined) return preferringOwn(estimate, now);
  const needed = quorumOf(state.group);
  const [earliest, latest] = [votes[votes.length - needed] as number, votes[needed - 1] as number];
  return preferringOwn(Math.min(Math.max(estimate, earliest), latest), now);
}

/**
 * Like `wallTimeNear`. But the clocks of peers also seem behind when their messages are read late, as after a pause. So
 * against this replica's own clock, they set the date back only if they stay far behind.
 */
function followedWallTime(date: number, state: ReplicaState, now: Now): number {
  const wallMs = wallTimeNear(date, state, now);
  const isOutvoted = keepsDate(state) && wallMs < date - maxSlewedMs && now.wallMs >= date - maxSlewedMs;
  const isFar = isOutvoted && wallMs < date - maxTakenLagMs;
  state.outvotedSince = isFar ? (state.outvotedSince ?? now.monotonicMs) : undefined;
  const hasLasted = now.monotonicMs - (state.outvotedSince ?? now.monotonicMs) >= hearingMs;
  return isOutvoted && !hasLasted ? date - toleranceMs : wallMs;
}
