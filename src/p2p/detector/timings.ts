/** The timings of the failure detector, in milliseconds. */

/** Bounds of the time a probe may stay unanswered before the next one is sent. From the design: 250 ms to 5 s. */
export const minTimeoutMs = 250;
export const maxTimeoutMs = 5_000;
/** The minimum time between two probes of a silent subject. */
export const retryMs = 500;
/**
 * How long a subject may be silent before it is accused, counted from the first unanswered probe. With 3.5 s,
 * a process that is paused for 3 s has half a second to answer. A permanent stop is known to all nodes within 5 s,
 * because two observers send their first probes within 0.8 s of the stop.
 */
export const silenceMs = 3_500;
/**
 * How long a connection may be silent before it is aborted and redialled. This is half a second less than
 * `silenceMs`, so that a new connection can prevent the accusation.
 */
export const hangUpMs = 3_000;
/** Wait between the two re-dials that confirm a reset connection: time for a listener to come back. */
export const redialDelayMs = 100;
/** Longest wait between two dials of a peer that is lost. */
export const maxRedialMs = 30_000;
/** The driver calls `step` at least this often. */
export const tickMs = 500;
/** A call that is this late counts as a stall of the event loop. An estimate: above normal garbage collection. */
export const stallMs = 400;
/** How long the lag that a peer reported is remembered. */
export const lagMemoryMs = 10_000;

/** The highest local health score. Timeouts are multiplied by 1 + score (Lifeguard, section 4.1: up to 8). */
export const maxHealth = 7;
/** The minimum number of unanswered probes before an accusation, however long the probe timeout is. */
export const minMisses = 3;
/** Helpers asked by one round of indirect probes (SWIM's k; memberlist's default). */
export const helperCount = 3;
/**
 * Helpers are dialled no earlier than this before an accusation. Handshakes are costly, so an overloaded node that
 * dialled at every late answer would keep itself and its peers overloaded.
 */
export const helperLeadMs = 2_250;
/** The most concurrent indirect probes on behalf of other nodes. Further requests are refused immediately. */
export const maxRelays = 32;
/** The lag that a peer reports extends its deadline by at most this. */
export const maxExcusedLagMs = 10_000;
/**
 * How long a single helper can keep a silent subject from being accused, as a multiple of `silenceMs`.
 * The second factor applies if another helper contradicts it.
 */
export const loneHelperFactor = 10;
export const disputedHelperFactor = 2;
/**
 * The redial interval of a lost peer is the length of its silence divided by this number, but at least `retryMs`.
 * So the end of a partition is detected within a few percent of its duration.
 */
export const redialsPerLoss = 20;
/**
 * A peer that is connected but not observed, such as one that is only called, is probed after this many milliseconds
 * of silence. This exceeds the longest probe period, so an observer's own probes keep it from being probed.
 */
export const quietMs = 3_000;
/** Each refutation doubles the silence allowed to a subject, up to this many times. */
export const maxRefutations = 4;
/**
 * How many unfinished handshakes do not count against a peer. It is probably busy, and accusing it would change the
 * rings and cause more handshakes. There is a limit because another program may be answering at its address.
 */
export const maxStalls = 4;
/** After this many resets within `flapMemoryMs`, only silence counts against a subject, and further resets do not. */
export const maxFlaps = 3;
export const flapMemoryMs = 60_000;

/** Returns one observer's probe interval. Observers take turns, so a subject is probed about every 400 ms. */
export function probePeriodMs(observers: number): number {
  return Math.max(800, Math.min(2_000, observers * 400));
}
