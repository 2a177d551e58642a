/** Counts open runs by workflow. It pages through indexes that exist anyway, so no command pays for the counts. */
import * as v from 'valibot';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../host-lists.ts';
import { maxPageRows } from './open-runs.ts';
import type { JournalQuery } from './query-schemas.ts';
import { readRun } from './rows/run.ts';
import { halted, lines, open } from './rows/tables.ts';

export type CountsQuery = JournalQuery & { kind: 'journal.counts' };
type Position = NonNullable<CountsQuery['after']>;

/** So many of the longest names fit into a reply. */
const maxPageWorkflows = 32;

export const countsSchema = v.object({
  counts: v.array(v.object({ workflow: v.string(), kind: v.optional(v.string()), runs: v.number() })),
  next: v.optional(v.strictTuple([v.string(), v.number(), v.number(), v.number()])),
});
type Counts = v.InferOutput<typeof countsSchema>;

export function pageOfCounts(rows: RowReader, query: CountsQuery): Counts {
  const counts = new Map<string, Counts['counts'][number]>();
  let seen = 0;
  for (const position of positionsOf(rows, query)) {
    const [workflow, , , number] = position;
    const count = counts.getOrInsertComputed(workflow, () => {
      const agent = readRun(rows, number)?.agent;
      return { workflow, kind: agent && kindAbove(agent), runs: 0 };
    });
    count.runs += 1;
    seen += 1;
    if (seen === maxPageRows || counts.size === maxPageWorkflows)
      return { counts: [...counts.values()], next: position };
  }
  return { counts: [...counts.values()], next: undefined };
}

/** A position has the shape of a key of `lines`. The other indexes need only its last part, the number of the run. */
function positionsOf(rows: RowReader, { of, after }: CountsQuery): Iterable<Position> {
  if (of === 'inLine') return rows.range(lines, [], { after }).map(([key]): Position => [...key]);
  const last = after?.[3] ?? 0;
  return of === 'open'
    ? rows.range(open, [], { after: [last] }).map(([[run], workflow]): Position => [workflow, 0, 0, run])
    : rows.range(halted, [of], { after: [of, last] }).map(([[, run], workflow]): Position => [workflow, 0, 0, run]);
}
