/** Answers to approvals. An answer must never reach a question that its sender cannot have seen. */

import { type Answer, done, type RowReader } from '../../../protocols/store/declare.ts';
import { maxWaitsShown } from './commands.ts';
import { refused } from './refusals.ts';
import type { Change } from './rows/change.ts';
import { add, entryAt } from './rows/entries.ts';
import { indexIn, waitIdOf } from './rows/questions.ts';
import type { Run } from './rows/run.ts';
import { asked, labels, part, waits } from './rows/tables.ts';
import { approvals, isOfKind, labelOf, parseLabel } from './rows/waits.ts';
import type { Signal } from './signals.ts';

/** The pending approvals in a refusal are the oldest among this many. */
const maxApprovalsRead = 256;

/** Answers the question with the id `name`, or else the first question that the run ever asked under that name. */
export function approve({ rows, date }: Change, run: Run, { name, node, value }: Signal): Answer {
  const { id, number } = run;
  const label = labelOf(approvals, name);
  const named = rows.range(labels, [number, part.label, label]).take(maxWaitsShown);
  const indexes = named.map(([key]) => key[3]).toArray();
  const index = indexes[0] ?? indexIn(name);
  if (index === undefined) return refused('NOT_FOUND', { id, name, open: pendingApprovals(rows, run) });
  if (indexes.length > 0 && rows.get(asked, [number, part.asked, label]) !== index) {
    // A client can pass one of these ids as a name.
    return refused('NOT_FOUND', { id, name, reason: 'asked-again', open: indexes.map((at) => waitIdOf(run, at)) });
  }
  const isOpen = indexes.length > 0 || (name === waitIdOf(run, index) && rows.has(waits, [number, part.wait, index]));
  const wait = isOpen ? entryAt(rows, run, index) : undefined;
  if (wait === undefined || !isOfKind(approvals, wait.name ?? '')) {
    return refused('NOT_FOUND', { id, name, reason: 'closed', open: pendingApprovals(rows, run) });
  }
  add(rows, run, { kind: 'done', at: date, node, call: wait.call, name: wait.name, value });
  return done();
}

/** Returns the names of some approvals that the run waits for, oldest first. */
function pendingApprovals(rows: RowReader, { number }: Run): readonly string[] {
  return rows
    .range(labels, [number, part.label], { from: [number, part.label, labelOf(approvals, '')] })
    .take(maxApprovalsRead)
    .filter(([[, , label]]) => isOfKind(approvals, label))
    .toArray()
    .sort(([a], [b]) => a[3] - b[3])
    .slice(0, maxWaitsShown)
    .map(([[, , label]]) => parseLabel([approvals], label).name);
}
