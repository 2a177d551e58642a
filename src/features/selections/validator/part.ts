/** The validators' side of a selection of runs. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { nameOfWorkflow } from '../../../base/reporting/run-names.ts';
import { fieldTest } from '../../../base/selection/criteria.ts';
import type { Value } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { maxWaitsShown } from '../../../work/workflows/journal/commands.ts';
import { isDropped } from '../../../work/workflows/journal/owners.ts';
import { headOf } from '../../../work/workflows/journal/queries.ts';
import { answersPrefix, isAnswer, sealed } from '../../../work/workflows/journal/rows/asked.ts';
import type { Declared, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { entryAt } from '../../../work/workflows/journal/rows/entries.ts';
import { errorOf } from '../../../work/workflows/journal/rows/failures.ts';
import { waitIdOf } from '../../../work/workflows/journal/rows/questions.ts';
import { isOwed, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { labels, part } from '../../../work/workflows/journal/rows/tables.ts';
import { approvals, isOfKind, labelOf, parseLabel } from '../../../work/workflows/journal/rows/waits.ts';
import { endOfRuns } from '../../../work/workflows/journal/rows/walks.ts';
import { inChain } from '../../chains/validator/chains.ts';
import { walkFor } from './plan.ts';
import { bulkWorkflow, type RunFacts, type SelectionQuery, type SelectQuery, selectionQueries } from './queries.ts';

/** A validator does nothing else while it answers, so a page passes over few runs. */
const maxVisits = 128;
/** A page ends when it has this many bytes. Its last run may exceed that. */
const maxPageBytes = 64 * 1024;
/** The same if that run may also have an input and questions. */
const maxPageBytesWithValues = 24 * 1024;
/** A longer question is read by a query of its own. */
const maxQuestionBytes = 512;

/** Cancelling the mesh's own runs, such as the stand-ins that hold locks, would harm work that was not selected. */
const isInternal = ({ workflow }: Run, { bulk }: SelectQuery): boolean =>
  /^quorate[./]/.test(workflow) && !(bulk && workflow === bulkWorkflow);

const wholeHead = { details: true, links: true, uses: true } as const;

export const selectionsPart: JournalPart = {
  queries: {
    schemas: selectionQueries,
    kinds: ['journal.select', 'journal.end'],
    answer: (rows, query: SelectionQuery, declared) =>
      query.kind === 'journal.select' ? pageOfSelected(rows, declared, query) : endOfRuns(rows),
  },
};

function pageOfSelected(rows: RowReader, declared: Declared, query: SelectQuery): Value {
  const { above, below, heads, fields } = query;
  const tests = query.tests.map(([field, value, op]) => ({ field, passes: fieldTest(op, value) }));
  const runs: Value[] = [];
  let [room, visitsLeft] = [query.inputs || query.approvals ? maxPageBytesWithValues : maxPageBytes, maxVisits];
  // Homes are merged by this date. A page that has seen no run must sort first, so that its home is read on.
  let at = query.oldestFirst ? 0 : Number.MAX_SAFE_INTEGER;
  for (const [number, run, copiedError] of walkFor(rows, query)) {
    if (number <= above || number >= below) break;
    if (run !== undefined && !run.isForgotten && !isInternal(run, query)) {
      at = run.continued === 0 ? run.startedAt : entryAt(rows, run, 0).at;
      const facts = factsOf(declared, run);
      const isWanted = tests.every(({ field, passes }) => passes(facts[field])) && !isDropped(rows, run);
      const asked = isWanted && query.approvals !== undefined ? approvalsOf(rows, run) : undefined;
      if (isWanted && (query.approvals !== 'required' || asked?.length !== 0)) {
        const given = fields ? Object.fromEntries(fields.map((field) => [field, facts[field]])) : facts;
        const found = {
          number,
          at,
          facts: given,
          error: copiedError ?? errorOf(rows, run),
          head: heads && headOf(rows, declared, run, wholeHead),
          ...(query.inputs && { input: inputOf(rows, run) }),
          ...(asked && { approvals: asked }),
        };
        runs.push(found);
        room -= encodeValue(found).length;
      }
    }
    visitsLeft -= 1;
    if (visitsLeft === 0 || room <= 0 || runs.length === heads) return { runs, next: { number, at } };
  }
  return { runs };
}

function inputOf(rows: RowReader, run: Run): Value {
  const started = entryAt(rows, run, 0);
  return isAnswer(run) ? sealed(run, started) : started.value;
}

function approvalsOf(rows: RowReader, run: Run): Value[] {
  if (run.waiting === 0 || run.ended !== undefined) return [];
  return rows
    .range(labels, [run.number, part.label], { from: [run.number, part.label, labelOf(approvals, '')] })
    .take(maxWaitsShown)
    .filter(([[, , label]]) => isOfKind(approvals, label))
    .toArray()
    .sort(([a], [b]) => a[3] - b[3])
    .map(([[, , label, index]]) => {
      const { at, value } = entryAt(rows, run, index);
      const question = value !== undefined && value.length <= maxQuestionBytes ? value : undefined;
      return [waitIdOf(run, index), parseLabel([approvals], label).name, at, question];
    });
}

function factsOf({ phaseOf }: Declared, run: Run): RunFacts {
  const { id, workflow, agent, subject, startedAt, lastAt, ended } = run;
  const dot = workflow.lastIndexOf(isAnswer(run) ? `.${answersPrefix}` : '.');
  return {
    id,
    workflow,
    agent,
    kind: agent && workflow.slice(0, dot),
    action: agent && nameOfWorkflow(workflow.slice(dot + 1)),
    state: phaseOf(run).state,
    open: ended === undefined,
    owed: isOwed(run),
    rerun: run.rerunAs !== undefined,
    child: run.parent !== undefined,
    subject,
    release: run.release,
    origin: inChain.origin.of(run) ?? id,
    depth: inChain.depth.of(run),
    startedAt,
    changedAt: lastAt,
    endedAt: ended && lastAt,
  };
}
