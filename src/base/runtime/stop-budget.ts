/** How the time of a stop is divided. All in milliseconds. */

/**
 * Returns how long running tasks and workflow steps may still take, when a stop has lasted `elapsedMs`. They get 40 s, as
 * agents do. Those move first, and their time counts, so that the whole stop fits into a platform's grace period.
 */
export const drainMsAfter = (elapsedMs: number): number => Math.max(5_000, 40_000 - elapsedMs);

/** A node's own steps need this much, and leave running work two seconds. */
export const leastStopMs = 5_000;

/** After this time, running work is given up, and goes on elsewhere or at the next start. */
export const workMsWithin = (stopWithinMs: number): number => stopWithinMs - 3_000;

/** After this time, the node gives no more commands. The rest is for its archive and its files. */
export const commandsMsWithin = (stopWithinMs: number): number => stopWithinMs - 2_000;
