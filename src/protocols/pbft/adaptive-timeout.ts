/**
 * How long a replica waits for its primary, and when a primary is too slow to keep.
 *
 * Intuition: a fair timeout depends on the group's links, disks and load, so it is measured. The primary must not
 * control the measurement, or a malicious one could stretch the timeouts step by step. So replicas measure the time
 * from proposal to commit, which the votes of a quorum determine. A primary may take a few times that long to propose
 * a request that was forwarded to it.
 *
 * Prime (Amir et al., TDSC 2011) bounds its leader by round trips in this way. Aardvark (Clement et al., NSDI '09)
 * bounds it by the throughput of earlier leaders.
 */

/** An estimate of how long a voting round takes. */
interface Estimate {
  /** The durations of recent voting rounds in milliseconds, newest last. */
  readonly rounds: number[];
  /** The highest median of `rounds`. It decays with a half-life of one minute. */
  roundMs: number;
  learntAt: number;
}

/** A replica's measurements of the speed of its group. */
export interface Pace extends Estimate {
  /**
   * Rounds that began before this time do not count for timeouts: they overlap the last counted round, or an outage.
   * Otherwise one outage with many batches in flight would pass for a slow network, and delay the recovery by a minute.
   */
  measureFrom: number;
  /**
   * The estimate from all rounds. The primary's service is judged by it, because it follows a network that has become
   * slow before too many batches are late.
   */
  readonly ofAll: Estimate;
  /** The batches of this view that came late or without the primary's vote, minus those that came in time. */
  late: number;
  /**
   * Recent round trips in milliseconds. Where two votes decide, the primary's vote arrives with its proposal, so a
   * backup's rounds say nothing about the links.
   */
  readonly trips: number[];
}

const createEstimate = (): Estimate => ({ rounds: [], roundMs: 0, learntAt: 0 });
export const createPace = (): Pace => ({
  ...createEstimate(),
  measureFrom: 0,
  ofAll: createEstimate(),
  late: 0,
  trips: [],
});

const maxRounds = 9;
const maxTrips = 3;
/** With fewer samples, the pace counts as unknown. */
const enoughRounds = 5;
const halfLifeMs = 60_000;
/** A request takes four hops and may wait behind two batches. The rest is a margin for unsteady links. A guess. */
const roundsPerTimeout = 16;
/** With an honest primary, a request waits for two hops and the previous batch. This is twice that; a guess. */
const roundsOfService = 8;
/** The timeout while the pace is unknown, in minimum timeouts. Enough for links with a latency of half a second. */
const initialTimeouts = 4;
/** The assumed throughput of disks and links; slower ones time out on large batches. A guess: 1 MiB a second. */
const bytesPerMs = 1_024;
/** The primary is too slow once late batches outnumber timely ones by this many. */
const tooManyLate = 8;

/** Records how long a voting round took, per network hop. */
export function noteRound(pace: Pace, tookMs: number, now: number, beganAt = now): void {
  learn(pace.ofAll, tookMs, now);
  if (beganAt < pace.measureFrom) return;
  pace.measureFrom = now;
  learn(pace, tookMs, now);
}

export function noteTrip({ trips }: Pace, tookMs: number): void {
  trips.push(tookMs);
  if (trips.length > maxTrips) trips.shift();
}

/** Returns the time for forwarding a request, and for the batch before it. One slow trip does not count. */
const travelMs = (trips: readonly number[]): number => (trips.length < 2 ? 0 : 2 * Math.min(...trips));

function learn(estimate: Estimate, tookMs: number, now: number): void {
  const { rounds } = estimate;
  rounds.push(tookMs);
  if (rounds.length > maxRounds) rounds.shift();
  if (rounds.length < enoughRounds) return;
  // Use the median: a primary can make some commits look slow to some replicas by delaying its messages to others.
  const median = rounds.toSorted((a, b) => a - b)[rounds.length >> 1] as number;
  estimate.roundMs = Math.max(median, estimate.roundMs * 0.5 ** ((now - estimate.learntAt) / halfLifeMs));
  estimate.learntAt = now;
}

/** Returns how long a request may wait while `bytes` bytes are pending. */
export function adaptiveTimeout({ rounds, roundMs, trips }: Pace, shortestMs: number, bytes: number): number {
  const learntMs = rounds.length < enoughRounds ? initialTimeouts * shortestMs : roundsPerTimeout * roundMs;
  return Math.max(shortestMs + travelMs(trips), learntMs) + bytes / bytesPerMs;
}

/** A message may wait for a sync at each end, and each sync for the one before. */
const roundsOfTransit = 4;

interface Paced {
  readonly pace: Pace;
  readonly options: { readonly statusIntervalMs: number; readonly idleStatusMs: number };
}

/**
 * Returns how long a peer may take to show that it has got a message. Until then, a resend would only add to the load
 * of a slow group. It follows the quickest recent round, because the others may have waited for a resend themselves.
 */
export function transitTimeOf({ pace: { rounds }, options }: Paced): number {
  const learntMs = rounds.length < enoughRounds ? 0 : roundsOfTransit * Math.min(...rounds);
  return Math.max(options.statusIntervalMs / 2, Math.min(learntMs, options.idleStatusMs));
}

/**
 * Records that the primary proposed a batch of `bytes` bytes, `waitedMs` after this replica forwarded one of its
 * requests. `tolerance` is above 1 after view changes that did not help.
 */
export function noteProposalDelay(
  pace: Pace,
  shortestMs: number,
  { waitedMs, bytes, tolerance }: { readonly waitedMs: number; readonly bytes: number; readonly tolerance: number },
): void {
  // The verdict is final for this view: a suspected primary could speed up for a moment.
  if (pace.ofAll.rounds.length < enoughRounds || isTooSlow(pace)) return;
  const allowedMs = (shortestMs / 10 + roundsOfService * pace.ofAll.roundMs) * tolerance + bytes / bytesPerMs;
  pace.late = Math.max(0, pace.late + (waitedMs > allowedMs + travelMs(pace.trips) ? 1 : -1));
}

/** Records that the primary did not vote for its own batch, which makes the decision wait for the slowest backup. */
export function noteWithheld(pace: Pace): void {
  pace.late += 1;
}

/** Returns true if the primary proposes too many requests late. */
export const isTooSlow = ({ late }: Pace): boolean => late >= tooManyLate;
