/** Returns the time since the program started, for the margin of a demo's output. */
export const clock = (): string => `${(performance.now() / 1000).toFixed(1).padStart(5)} s`;
