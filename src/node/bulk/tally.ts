/** Counts what has become of the items of a bulk change. Pure, and bounded however many items and reasons there are. */
import type { BulkGroup, BulkReport } from '../../work/bulk/changes.ts';

export type Outcome = Pick<BulkGroup, 'outcome' | 'reason'>;

export const done = (reason = ''): Outcome => ({ outcome: 'done', reason });
export const skipped = (reason: string): Outcome => ({ outcome: 'skipped', reason });
export const failed = (reason: string): Outcome => ({ outcome: 'failed', reason });

const maxReasons = 10;
const maxReasonLength = 300;
const maxExamples = 3;

/** Returns the groups with one item more. */
export function counting(groups: readonly BulkGroup[], id: string, { outcome, reason: given }: Outcome): BulkGroup[] {
  const alike = groups.filter((group) => group.outcome === outcome);
  const short = given.slice(0, maxReasonLength).toWellFormed();
  const hasPlace = alike.length < maxReasons || alike.some((group) => group.reason === short);
  const reason = hasPlace ? short : 'other reasons';
  const known = alike.find((group) => group.reason === reason);
  if (known === undefined) return [...groups, { outcome, reason, count: 1, examples: [id] }];
  const examples = [...known.examples, id].slice(0, maxExamples);
  return groups.with(groups.indexOf(known), { ...known, count: known.count + 1, examples });
}

export function totalsOf(groups: readonly BulkGroup[]): Pick<BulkReport, BulkGroup['outcome'] | 'groups'> {
  const totals = { done: 0, skipped: 0, failed: 0 };
  for (const { outcome, count } of groups) totals[outcome] += count;
  return { ...totals, groups };
}
