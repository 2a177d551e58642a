/** Trials that are kept outside the ledger, and count beside its sums. The node's migrations supply them. */

import type { Cell, Dimension } from './evidence.ts';

export interface ImportedList {
  readonly reporters: readonly number[];
  /** Tells whether the list has the report with this id. */
  has(id: number): boolean;
  /** Returns the cells of the list and the others, oldest first. The same arguments give the same array. */
  addTo(others: readonly Cell[], dimensions: readonly Dimension[]): readonly Cell[];
}

export interface ImportedTrials {
  readonly list: ImportedList;
  readonly loaded: Promise<void>;
  /** Called when `list` has changed. */
  onChange: (() => void) | undefined;
  /** Deletes the trials up to this stamp. */
  forget(stamp: number): void;
}
