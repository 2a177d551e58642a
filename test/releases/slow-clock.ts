/**
 * Clocks that run slowly, and alike in all processes of a test. Agents and runs have leases of 10 s that no option
 * changes, and a busy machine can hold a process up for that long. To a node on such a clock, the machine is faster.
 */
export interface SlowClock {
  /** The date at which it agrees with the real clock. */
  readonly since: number;
  readonly factor: number;
}

export const dateOn = ({ since, factor }: SlowClock, realDate: number): number =>
  since + Math.floor((realDate - since) / factor);

/** A node's timers follow, because they check `performance.now` before they fire. */
export function slowDown(clock: SlowClock): void {
  const realDate = Date.now;
  const realTime = performance.now.bind(performance);
  Date.now = () => dateOn(clock, realDate());
  performance.now = () => realTime() / clock.factor;
}
