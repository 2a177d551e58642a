/** How the time of a stop is divided. All in milliseconds. */

/** The time that running tasks and workflow steps get to finish, as the steps of agents do. */
export const drainMs = 40_000;

/** A node's own steps need this much, and leave running work two seconds. */
export const leastStopMs = 5_000;

/** After this time, running work is given up, and goes on elsewhere or at the next start. */
export const workMsWithin = (stopWithinMs: number): number => stopWithinMs - 3_000;

/** After this time, the node gives no more commands. The rest is for its archive and its files. */
export const commandsMsWithin = (stopWithinMs: number): number => stopWithinMs - 2_000;
