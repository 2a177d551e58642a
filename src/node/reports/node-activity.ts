/** What one node tells of its recent runs, and the sum of those answers. Times are relative, so clocks may differ. Pure. */
import * as v from 'valibot';
import {
  type ErrorGroup,
  type KindActivity,
  type MeshActivity,
  seriesLength,
  stepMs,
} from '../../base/reporting/activity.ts';
import type { Backlog } from './backlog.ts';
import { type Bucket, keyOf, type Owner, ownerOf, sumOf } from './report.ts';
import type { RunReports } from './run-reports.ts';

const text = v.pipe(v.string(), v.maxLength(2_048));
const amount = v.pipe(v.number(), v.finite(), v.minValue(0));
const series = v.pipe(v.array(amount), v.length(seriesLength));
const ownerSchema = v.object({ sort: v.picklist(['kind', 'workflow']), name: text });

export const activitySchema = v.object({
  /** Here, `waitMs` is a sum. */
  ended: v.array(v.object({ owner: ownerSchema, calls: series, failures: series, waitMs: series })),
  backlogs: v.array(v.object({ owner: ownerSchema, place: text, runs: series })),
  errors: v.array(
    v.object({
      ...ownerSchema.entries,
      workflow: text,
      error: text,
      release: v.optional(text),
      count: amount,
      run: text,
      agoMs: amount,
      isTrouble: v.boolean(),
    }),
  ),
});
type NodeActivity = v.InferOutput<typeof activitySchema>;

const seriesOf = (valueAt: (at: number) => number): number[] =>
  Array.from({ length: seriesLength }, (_, at) => valueAt(at));
const added = (all: readonly number[][]): number[] => seriesOf((at) => sumOf(all, (one) => one[at] ?? 0));
const highest = (all: readonly number[][]): number[] => seriesOf((at) => Math.max(...all.map((one) => one[at] ?? 0)));

const groupsOf = <Item>(items: Iterable<Item>, by: (item: Item) => string): [Item, ...Item[]][] =>
  [...Map.groupBy(items, by).values()] as [Item, ...Item[]][];

export function activityOf({ recent, failures }: RunReports, backlogs: readonly Backlog[], now: number): NodeActivity {
  const first = Math.floor(now / stepMs) - seriesLength + 1;
  const active = recent.values().filter(({ buckets }) => buckets.some(({ step }) => step >= first));
  const ended = groupsOf(active, ({ source }) => keyOf(ownerOf(source))).map((actions) => {
    const all = actions.flatMap(({ buckets }) => buckets);
    const byIndex = Map.groupBy(all, ({ step }) => step - first);
    const of = (field: keyof Bucket): number[] => seriesOf((at) => sumOf(byIndex.get(at) ?? [], (one) => one[field]));
    return { owner: ownerOf(actions[0].source), calls: of('calls'), failures: of('failures'), waitMs: of('waitMs') };
  });
  return {
    ended,
    backlogs: backlogs.flatMap((backlog) => backlog.series().map((one) => ({ ...one, place: backlog.place }))),
    errors: failures.groups(),
  };
}

export function sumOfActivities(nodes: readonly NodeActivity[]): Omit<MeshActivity, 'silent'> {
  const rows = nodes.flatMap(({ ended, backlogs }) => [...ended, ...backlogs]);
  const kinds = groupsOf(rows, ({ owner }) => keyOf(owner)).map((same) => sumOfKind(same[0].owner, same));
  const all = nodes.flatMap((node) => node.errors);
  const errors = groupsOf(all, ({ workflow, release, error }) => `${workflow}\t${release}\t${error}`).map(sumOfErrors);
  return { kinds: kinds.sort((a, b) => (a.name < b.name ? -1 : 1)), errors: errors.sort((a, b) => b.count - a.count) };
}

function sumOfKind(owner: Owner, rows: readonly NodeActivity['ended' | 'backlogs'][number][]): KindActivity {
  const ended = rows.filter((row) => 'calls' in row);
  const backlogs = rows.filter((row) => 'runs' in row);
  const calls = added(ended.map((row) => row.calls));
  return {
    ...owner,
    calls,
    failures: added(ended.map((row) => row.failures)),
    waitMs: added(ended.map((row) => row.waitMs)).map((ms, at) => ms / (calls[at] || 1)),
    // All validators of one home count the same runs.
    backlog: added(groupsOf(backlogs, ({ place }) => place).map((same) => highest(same.map(({ runs }) => runs)))),
  };
}

const sumOfErrors = (same: readonly ErrorGroup[]): ErrorGroup => ({
  ...same.reduce((latest, one) => (one.agoMs < latest.agoMs ? one : latest)),
  count: sumOf(same, ({ count }) => count),
  isTrouble: same.some(({ isTrouble }) => isTrouble),
});
