/** The report of a run that has ended, and the names under which runs are counted. */

import type { KindActivity } from '../../base/reporting/activity.ts';
import { shellTerm } from '../../base/terms.ts';
import type { Thrown } from '../../base/thrown.ts';
import { failureIn } from '../../work/workflows/failures.ts';
import { type Entry, isLargeValue } from '../../work/workflows/journal/commands.ts';

/** A workflow, or an action of a kind. An action's `workflow` is `KIND.ACTION`. */
export interface Source {
  readonly workflow: string;
  readonly kind?: string | undefined;
}

export interface RunReport {
  readonly id: string;
  readonly source: Source;
  readonly outcome: string;
  readonly error: Thrown | undefined;
  /** From the stored start until the run had a node and a slot, and from then to the end. */
  readonly waitMs: number;
  readonly durationMs: number;
  readonly release: string | undefined;
  /** What hears of a failure, as far as this node knows. */
  readonly heardBy: 'caller' | 'alarm' | 'sender' | undefined;
}

/** The runs of one source that ended in one step of a series. Steps are numbered by the monotonic clock. */
export interface Bucket {
  readonly step: number;
  calls: number;
  failures: number;
  waitMs: number;
}

export type Owner = Pick<KindActivity, 'sort' | 'name'>;

export const ownerOf = ({ kind, workflow }: Source): Owner =>
  kind === undefined ? { sort: 'workflow', name: workflow } : { sort: 'kind', name: kind };

export const keyOf = ({ sort, name }: Owner): string => `${sort} ${name}`;

export type RunCounts = ReadonlyMap<string, { readonly owner: Owner; readonly runs: number }>;

/** Adds up runs by their kinds and workflows. An item without a number is one run. */
export function countByOwner(items: Iterable<Source & { readonly runs?: number }>): RunCounts {
  const totals = new Map<string, { readonly owner: Owner; runs: number }>();
  for (const item of items) {
    const owner = ownerOf(item);
    totals.getOrInsertComputed(keyOf(owner), () => ({ owner, runs: 0 })).runs += item.runs ?? 1;
  }
  return totals;
}

/** Returns the term that selects the runs of a kind or workflow, as one word for a shell. */
export const termOf = ({ sort, name }: Owner): string => shellTerm(sort, name);

/** An execution that has read only the outline of an entry lacks its value. */
export function errorIn({ value }: Entry): Thrown {
  const isAtHand = typeof value === 'object' && !isLargeValue(value);
  return isAtHand ? failureIn(value) : { name: 'Error', message: 'an error that only the journal has' };
}

export const sumOf = <Item>(items: readonly Item[], of: (item: Item) => number): number =>
  items.reduce((total, item) => total + of(item), 0);
