import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { FetchChunks } from './tree-walk.ts';

/** The archive, as a validator's large values see it. */
export interface ValueArchive {
  /** How long a value stays on the disk after its last use, in milliseconds. It may be `Infinity`. */
  readonly coldAfterMs: number;
  /** True while the store works, but values come faster than they are archived. */
  readonly isOutrun: boolean;
  /** Returns whether the archive's log lists the value, or undefined until that log has been read. */
  has(value: ValueReference): boolean | undefined;
  /** Returns true while a released value must stay on the disk, because it has yet to be archived. */
  awaits(value: ValueReference): boolean;
  /** Reads and checks all of a value in the store, before it leaves the disk. Rejects with `ARCHIVE_UNAVAILABLE`. */
  confirm(value: ValueReference, signal: AbortSignal): Promise<boolean>;
  /**
   * Returns a reader for one value. Ask it for each list before the chunks below that list: data is found only through
   * its list. It rejects with `ARCHIVE_UNAVAILABLE` if the store fails.
   */
  fetcher(signal: AbortSignal): FetchChunks;
  /** Calls `listener` when `has` may have changed for any value: at the first reading of the log, and after a loss. */
  onReset(listener: () => void): () => void;
}
