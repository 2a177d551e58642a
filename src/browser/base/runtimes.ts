/** A page needs neither a version of Node.js nor SQLite, and no channel keeps it open. */

export const runtimeProblem = (): string | undefined => undefined;
export const allowUnrefOfChannels = (): void => undefined;

export const heapLimitBytes = (): number => Number.POSITIVE_INFINITY;
export const heapUsedBytes = (): number => 0;
