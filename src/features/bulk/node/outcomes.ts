/** Counts what has become of the items of a bulk change. Pure, and bounded however many items and reasons there are. */
import type { UnreadableItems } from '../../selections/api/selection.ts';
import type { BulkGroup, BulkReport } from '../api/changes.ts';

export type Outcome = Pick<BulkGroup, 'outcome' | 'reason'>;

export const done = (reason = ''): Outcome => ({ outcome: 'done', reason });
export const skipped = (reason: string): Outcome => ({ outcome: 'skipped', reason });
export const failed = (reason: string): Outcome => ({ outcome: 'failed', reason });

const maxReasons = 10;
const maxReasonLength = 300;
const maxExamples = 3;

/** Returns the groups with one item more. */
export const withItem = (groups: readonly BulkGroup[], id: string, outcome: Outcome): BulkGroup[] =>
  withGroup(groups, { ...outcome, count: 1, examples: [id] });

/** Items that cannot be read count as failed, because they may match. */
export function withUnreadable(
  groups: readonly BulkGroup[],
  unreadable: UnreadableItems | undefined,
): readonly BulkGroup[] {
  const { count = 0, items = [] } = unreadable ?? {};
  const named = items.reduce((all, { id, error }) => withItem(all, id, failed(`it cannot be read: ${error}`)), groups);
  const unnamed = { ...failed('it cannot be read'), count: count - items.length, examples: [] };
  return unnamed.count > 0 ? withGroup(named, unnamed) : named;
}

export function withGroup(groups: readonly BulkGroup[], added: BulkGroup): BulkGroup[] {
  const { outcome, reason: given, count } = added;
  const alike = groups.filter((group) => group.outcome === outcome);
  const short = given.slice(0, maxReasonLength).toWellFormed();
  const hasPlace = alike.length < maxReasons || alike.some((group) => group.reason === short);
  const reason = hasPlace ? short : 'other reasons';
  const known = alike.find((group) => group.reason === reason);
  const examples = [...(known?.examples ?? []), ...added.examples].slice(0, maxExamples);
  if (known === undefined) return [...groups, { outcome, reason, count, examples }];
  return groups.with(groups.indexOf(known), { ...known, count: known.count + count, examples });
}

export function totalsOf(groups: readonly BulkGroup[]): Pick<BulkReport, BulkGroup['outcome'] | 'groups'> {
  const totals = { done: 0, skipped: 0, failed: 0 };
  for (const { outcome, count } of groups) totals[outcome] += count;
  return { ...totals, groups };
}

export const changedEarlier = done('it was changed just before an interruption');
export const stillUndoing = 'it was still being undone after a second';
