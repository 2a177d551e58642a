import type { Finding } from '../../base/reporting/finding.ts';

/** A service's search for trouble in the work of one group. `StuckWork` drives it on each validator. */
export interface WorkWatch {
  /** Reads the validator's own copy of the state. It is called about every ten seconds, unless the group is idle. */
  look(): Promise<void>;
  /** Returns the problems that the looks have found. */
  findings(): Iterable<Finding>;
}
