/** Ends the calls that a run waits for, when it stops or is deadlocked. A run withdraws its rounds before these. */

import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, name, since } from '../../../protocols/store/declare.ts';
import { call, label, maxCycleNames } from '../../../work/workflows/journal/commands.ts';
import { free } from '../../../work/workflows/journal/holdings.ts';
import { announce, isDropped } from '../../../work/workflows/journal/owners.ts';
import { refused } from '../../../work/workflows/journal/refusals.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { add, watchTimeouts } from '../../../work/workflows/journal/rows/entries.ts';
import { calls, part } from '../../../work/workflows/journal/rows/tables.ts';
import { calleeCount, callees } from './rows.ts';

/** What cancelling a callee costs, if deleting a row costs 1. */
const calleeCost = 8;

/** Fails a `flow.call` that lies on this cycle of a deadlock, if it still waits for the run `callee`. */
const cutCommand = v.strictObject({
  kind: since(9, v.literal('journal.cut')),
  id: name,
  call,
  callee: name,
  cycle: v.pipe(v.array(label), v.maxLength(maxCycleNames)),
});
export type CutCommand = v.InferOutput<typeof cutCommand>;

export const calleesPart: JournalPart<CutCommand> = {
  fields: [calleeCount],
  commands: {
    schemas: [cutCommand],
    quotaClasses: { 'journal.cut': 'end' },
    apply: (change, command, { client }) => cut(change, client, command),
  },
  mayHaveAsked: (run) => calleeCount.of(run) > 0,
  onStopped(change, run, budget) {
    if (calleeCount.of(run) === 0) return true;
    for (const [[, call]] of change.rows.range(callees, [run.number])) {
      if (budget.left <= 0) return false;
      budget.left -= calleeCost;
      free(change, run, call);
    }
    return true;
  },
};

/** Cuts a deadlock. The callee is cancelled, because it could begin the cycle again. */
function cut(change: Change, node: NodeId, { id, call, callee, cycle }: CutCommand): Answer {
  const { rows, date } = change;
  const run = change.runs.find(id);
  if (run === undefined || isDropped(rows, run)) return refused('NOT_FOUND', { id });
  const wait = rows.get(calls, [run.number, part.call, call]);
  const isOpen = run.ended === undefined && rows.get(callees, [run.number, call])?.id === callee;
  if (!isOpen || typeof wait !== 'object') return done();
  add(rows, run, { kind: 'failed', at: date, node, call, name: wait[1], value: encodeValue({ deadlock: cycle }) });
  free(change, run, call);
  watchTimeouts(change, run);
  return announce(change, run);
}
