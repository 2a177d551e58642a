/** What an export reads: the homes of a running mesh, or those of a point in an archive. */

import { messageOf } from '../../../base/errors.ts';
import { withoutStop } from '../../../base/reporting/printable.ts';
import type { Condition } from '../../../base/selection/conditions.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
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

/** Says what a line has the data of, as in "the agent 'order/7'". */
export function itemOf(line: { readonly type: string; readonly [field: string]: unknown }): string {
  const { type, id, list, map, key, name } = line;
  if (type === 'entry') return `the key '${key}' of the map '${map}'`;
  if (type === 'items') return `items of the list '${list}' of the agent '${id}'`;
  return `the ${type} '${type === 'agent' ? id : name}'`;
}

/** An error may quote much of a value. */
const maxWhyLength = 300;

/** Returns the line that stands for an item which cannot be read or written. */
export const failed = (item: string, error: unknown): LineOf<'omitted'> =>
  missing(`${item}. ${withoutStop(messageOf(error)).slice(0, maxWhyLength).toWellFormed()}`);

/** What the readers of one home share. */
export interface Reads {
  readonly client: CommandClient;
  readonly options: OrderingOptions;
  /** Resolves with the line for an item that cannot be read. Rejects if the export cannot go on. */
  onFailure(item: string, error: unknown): Promise<LineOf<'omitted'>>;
}
