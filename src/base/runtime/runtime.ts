import type { Clock, Rng } from './clock.ts';

/** What a driver gets from its node in place of globals, so that a simulation can supply it. */
export interface Runtime {
  readonly clock: Clock;
  readonly rng: Rng;
  /** Reports an error that has no caller to be thrown to. `where` names the work that failed. */
  readonly onError: (error: unknown, where: string) => void;
}
