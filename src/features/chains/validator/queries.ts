/** What the journal tells operators and health about chains. */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { bytes, integer, name, type RowReader, since, whole } from '../../../protocols/store/declare.ts';
import { isLargeValue, states } from '../../../work/workflows/journal/commands.ts';
import { isDropped } from '../../../work/workflows/journal/owners.ts';
import type { Declared } from '../../../work/workflows/journal/rows/change.ts';
import { entryAt } from '../../../work/workflows/journal/rows/entries.ts';
import { candidatesUnder } from '../../../work/workflows/journal/rows/packed-index.ts';
import { findRun, hashInIndex, type Run, readRun, unpackRun } from '../../../work/workflows/journal/rows/run.ts';
import { runRows } from '../../../work/workflows/journal/rows/tables.ts';
import { byOrigin, chainOf, inChain, isStopped } from './chains.ts';

export const chainQueries = v.variant('kind', [
  /** A page of the runs of a chain, oldest first. The first page also has the run `including`, if that is here. */
  v.strictObject({
    kind: since(10, v.literal('journal.chain')),
    origin: name,
    including: name,
    after: v.optional(whole()),
  }),
  /** A sample of the newest runs that lie deep in a chain, and whose numbers are above `after`. */
  v.strictObject({ kind: since(10, v.literal('journal.deepRuns')), after: whole() }),
]);
type ChainQuery = v.InferOutput<typeof chainQueries>;

const maybeText = v.optional(v.string());

export const chainPage = v.object({
  runs: v.array(
    v.object({
      id: v.string(),
      workflow: v.string(),
      agent: maybeText,
      state: v.picklist(states),
      startedAt: v.number(),
      endedAt: v.optional(v.number()),
      askedBy: maybeText,
      rerunOf: maybeText,
      failure: v.optional(bytes()),
    }),
  ),
  isStopped: v.boolean(),
  next: v.optional(integer),
});
type ChainPage = v.InferOutput<typeof chainPage>;
export type ChainMember = ChainPage['runs'][number];

export const deepRunsPage = v.object({
  runs: v.array(v.object({ origin: v.string(), depth: integer, workflow: v.string() })),
  newest: integer,
});
type DeepRunsPage = v.InferOutput<typeof deepRunsPage>;
export type DeepRun = DeepRunsPage['runs'][number];

const maxPageBytes = 48 * 1024;
const maxPageHeads = 200;
/**
 * The newest runs of a chain in one home, of which its tree shows the oldest.
 * @limit Workflows
 */
const maxRunsSearched = 50_000; // The index yields the newest first, and holds this many in about 600 rows.
/** Health gets no runs of a lesser depth, because most chains end before it. */
const leastDepth = 3;

export const answerAboutChains = (rows: RowReader, query: ChainQuery, declared: Declared): Value =>
  query.kind === 'journal.chain' ? pageOfChain(rows, declared, query) : deepRuns(rows, query.after);

function pageOfChain(rows: RowReader, declared: Declared, query: ChainQuery & { kind: 'journal.chain' }): ChainPage {
  const { origin, including, after = 0 } = query;
  const isKept = (run: Run | undefined): run is Run => run !== undefined && !run.isForgotten && !isDropped(rows, run);
  const found = after === 0 ? [origin, including].map((id) => findRun(rows, id)).filter(isKept) : [];
  const runs = found.map((run) => memberOf(rows, declared, run));
  const newest = candidatesUnder(rows, hashInIndex(byOrigin, origin), Number.MAX_SAFE_INTEGER).take(maxRunsSearched);
  const unread = newest.filter((number) => number > after).toArray();
  let room = maxPageBytes - encodeValue(runs).length;
  let next: number | undefined;
  for (const number of unread.slice(-maxPageHeads).reverse()) {
    next = number === unread[0] ? undefined : number;
    const run = readRun(rows, number);
    if (!isKept(run) || inChain.origin.of(run) !== origin) continue;
    found.push(run);
    runs.push(memberOf(rows, declared, run));
    room -= encodeValue(runs.at(-1)).length;
    if (room <= 0) break;
  }
  return { runs, isStopped: found[0] !== undefined && isStopped(rows, chainOf(found[0])), next };
}

function memberOf(rows: RowReader, { phaseOf }: Declared, run: Run): ChainMember {
  const { id, workflow, agent, startedAt, rerunOf, ended } = run;
  const value = ended === 'failed' ? entryAt(rows, run, run.length - 1).value : undefined;
  const failure = isLargeValue(value) ? undefined : value;
  return {
    id,
    workflow,
    agent,
    state: phaseOf(run).state,
    startedAt,
    endedAt: ended && run.lastAt,
    askedBy: inChain.askedBy.of(run),
    rerunOf,
    failure,
  };
}

function deepRuns(rows: RowReader, after: number): DeepRunsPage {
  const page: DeepRunsPage = { runs: [], newest: after };
  let room = maxPageBytes;
  let before = Number.MAX_SAFE_INTEGER;
  for (let heads = 0; heads < maxPageHeads && room > 0; heads++) {
    // The last row of each run is its head.
    const [key, head] = rows.first(runRows, [], { after: [before], reverse: true }) ?? [];
    if (key === undefined || key[0] <= after) break;
    [before] = key;
    page.newest = Math.max(page.newest, before);
    const run = unpackRun(before, head as readonly Value[]);
    const [origin, depth, workflow] = [inChain.origin.of(run), inChain.depth.of(run), run.workflow];
    if (origin === undefined || depth < leastDepth) continue;
    page.runs.push({ origin, depth, workflow });
    room -= Buffer.byteLength(origin + workflow);
  }
  return page;
}
