/** How long work may take before it counts as halted. Pure. The values are guesses. */

/**
 * The least time after which health names a step, a task or a queue as halted.
 * @limit Workflows
 */
export const leastHaltMs = 120_000;

/**
 * The time after which health names a step or task of a sort that has never succeeded, and so may always be slow.
 * @limit Workflows
 */
export const unknownHaltMs = 3_600_000;

const timesUsual = 3;

/** `usualMs` is the longest time that like work has lately taken to succeed. */
export const patienceFor = (usualMs: number | undefined): number =>
  usualMs === undefined ? unknownHaltMs : Math.max(leastHaltMs, timesUsual * usualMs);
