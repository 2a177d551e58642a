/**
 * Chooses the index from which a selection reads.
 *
 * Invariant: the walk visits every run that passes the tests. So the choice only decides the cost.
 */

import type { RowReader } from '../../../protocols/store/declare.ts';
import type { Head } from '../../../work/workflows/journal/replies.ts';
import { failures, unindexedBelow } from '../../../work/workflows/journal/rows/failures.ts';
import { historyOf, packedHistoryOf } from '../../../work/workflows/journal/rows/history.ts';
import { findRun, isHalted, readRun, unpackRun } from '../../../work/workflows/journal/rows/run.ts';
import { byWorkflow, halted, numbers, open } from '../../../work/workflows/journal/rows/tables.ts';
import {
  allRuns,
  openSectionsOf,
  owedSections,
  runsIn,
  type Section,
  type Visit,
  type Walk,
  workflowNames,
} from '../../../work/workflows/journal/rows/walks.ts';
import { byOrigin } from '../../chains/validator/chains.ts';
import { maxKeys, type RunFacts, type SelectQuery } from './queries.ts';

/** A history can only be read backwards. For the oldest first, one of up to this length is read whole. */
const maxReversed = 256;

const endStates: readonly string[] = ['done', 'failed', 'cancelled'];

export function walkFor(rows: RowReader, query: SelectQuery): Iterable<Visit> {
  const { tests, above, below, oldestFirst } = query;
  const walk = { after: oldestFirst ? above : below, reverse: !oldestFirst };
  const valuesOf = (field: keyof RunFacts) =>
    tests.find(([name, , op]) => name === field && op === 'in')?.[1] as readonly unknown[] | undefined;
  const isOnly = (field: keyof RunFacts, value: unknown) => valuesOf(field)?.every((one) => one === value);
  const keysOf = (field: keyof RunFacts): readonly string[] | undefined => {
    const values = valuesOf(field);
    return values?.every((one) => typeof one === 'string') && values.length <= maxKeys ? values : undefined;
  };
  const [ids, agents, states] = [keysOf('id'), keysOf('agent'), keysOf('state')];
  const inSections = (index: Section[0], names: readonly string[]) =>
    runsIn(
      rows,
      names.map((name): Section => [index, name]),
      walk,
    );

  if (ids !== undefined) return runsWithIds(rows, ids, query);
  if (isOnly('state', 'failed') && !rows.has(unindexedBelow, [])) return failedRuns(rows, walk);
  if (isOnly('owed', true)) return runsIn(rows, owedSections, walk);
  if (isOnly('open', true) || states?.every((state) => !endStates.includes(state))) {
    if (agents !== undefined) return runsIn(rows, agents.flatMap(openSectionsOf), walk);
    if (states?.every((state) => isHalted(state as Head['state']))) return inSections(halted, states);
    return rows.range(open, [], { ...walk, after: [walk.after] }).map(([[number]]) => [number, readRun(rows, number)]);
  }
  // Runs in `numbers` are not in the packed index, so a subject's history would miss them.
  const subjects = rows.first(numbers, []) === undefined ? keysOf('subject') : undefined;
  const history =
    historyIn(rows, 'agent', agents, query) ??
    historyIn(rows, 'origin', keysOf('origin'), query) ??
    historyIn(rows, 'subject', subjects, query);
  if (history !== undefined) return history;
  const workflows = keysOf('workflow') ?? workflowsOf(rows, keysOf('kind'));
  return workflows === undefined ? allRuns(rows, walk) : inSections(byWorkflow, workflows);
}

const failedRuns = (rows: RowReader, { after, reverse }: Walk): Iterable<Visit> =>
  rows
    .range(failures, [], { after: [after], reverse })
    .map(([[number], [head, error]]) => [number, unpackRun(number, head), error]);

function runsWithIds(rows: RowReader, ids: readonly string[], { above, below, oldestFirst }: SelectQuery): Visit[] {
  return [...new Set(ids)]
    .flatMap((id) => findRun(rows, id) ?? [])
    .filter(({ number }) => number > above && number < below)
    .sort((a, b) => (oldestFirst ? a.number - b.number : b.number - a.number))
    .map((run) => [run.number, run]);
}

function historyIn(
  rows: RowReader,
  by: 'agent' | 'origin' | 'subject',
  owners: readonly string[] | undefined,
  { above, below, oldestFirst }: SelectQuery,
): Iterable<Visit> | undefined {
  const [owner, other] = owners ?? [];
  if (owner === undefined || other !== undefined) return undefined;
  const history: IteratorObject<Visit> =
    by === 'origin' ? chainOf(rows, owner, below) : historyOf(rows, by, owner, below);
  if (!oldestFirst) return history;
  const newest = history
    .take(maxReversed)
    .filter(([number]) => number > above)
    .toArray();
  return newest.length < maxReversed ? newest.reverse() : undefined;
}

/** `byOrigin` lacks the run that began the chain. If that has continued as new, it is not the oldest, so it is merged in. */
function* chainOf(rows: RowReader, origin: string, below: number): Generator<Visit, undefined> {
  let first = findRun(rows, origin);
  if (first !== undefined && first.number >= below) first = undefined;
  for (const [number, run] of packedHistoryOf(rows, byOrigin, origin, below)) {
    if (first !== undefined && first.number >= number) {
      const isSame = first.number === number;
      yield [first.number, first];
      first = undefined;
      if (isSame) continue;
    }
    yield [number, run];
  }
  if (first !== undefined) yield [first.number, first];
}

function workflowsOf(rows: RowReader, kinds: readonly string[] | undefined): readonly string[] | undefined {
  const all = kinds?.values().flatMap((kind) => workflowNames(rows, `${kind}.`));
  const names = all?.take(maxKeys).toArray();
  return names?.length === maxKeys ? undefined : names;
}
