/** What an export reads: the homes of a running mesh, or those of a point in an archive. */

import type { Condition } from '../../../base/selection/conditions.ts';
import type { CommandClient } from '../../../protocols/store/store.ts';
import type { LineOf } from '../format/lines.ts';

export interface SourceHome {
  readonly name: string;
  /** The time whose data it has. */
  readonly at: Date;
  readonly client: CommandClient;
  /** Reads one page, when the node's other work has had its turn. */
  inTurn<Page>(read: () => Promise<Page>): Promise<Page>;
}

export type SelectedIds = readonly [home: SourceHome, ids: readonly string[]];

export interface Source {
  readonly mesh: string;
  readonly at: Date;
  /** Set if the data is that of an earlier time: it reads a state that knows of all erasures since. */
  readonly present?: CommandClient;
  /** What the source is known to lack. */
  readonly omitted: readonly LineOf<'omitted'>[];
  homes(): readonly SourceHome[];
  /** Rejects with `INVALID_CRITERIA` for a mistyped term, before any id is read. */
  select(conditions: readonly Condition[], onAbsent: (home: string) => void): Promise<AsyncIterable<SelectedIds>>;
}

export const omitted = (what: string): LineOf<'omitted'> => ({ type: 'omitted', what });
export const missing = (what: string): LineOf<'omitted'> => ({ type: 'omitted', what, isMissing: true });
