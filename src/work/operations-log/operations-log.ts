import type { LoggedOperation, OperatorChange } from '../../base/access/attribution.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { AcrossHomes } from '../homes/listing-options.ts';

/**
 * Says who has cancelled, deleted, paused, imported or banned what, and why. Entries have names, and never values.
 *
 * @remarks
 * An entry with `by` is kept for 400 days, and others for 7. Both go earlier if the storage quota runs short. Erasing a
 * user removes that name from the entries.
 */
export interface OperationsLog {
  /** Yields the entries, newest first. */
  list(options?: ListOperationsOptions): AsyncIterable<LoggedOperation>;
  /**
   * Adds an entry for a change that has been made, such as by a repair script. That change must not seem to have failed,
   * so this waits for at most 2 s. An entry that cannot be stored within a minute goes to the node's log as a warning.
   */
  record(change: OperatorChange): Promise<void>;
}

export interface ListOperationsOptions extends OrderingOptions, AcrossHomes {
  /** Only the entries with exactly this target. Only its home is asked. */
  readonly target?: string | undefined;
  /** Only the entries whose `target` or `by` contains this name, as `order/ada/7` contains `ada` and `order/ada`. */
  readonly about?: string | undefined;
}
