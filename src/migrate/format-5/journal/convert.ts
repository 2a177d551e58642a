/** Takes over the journals of format 5. */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';
import type { Converter } from '../../../protocols/store/machine/row-reducer.ts';
import { bytes, knownNode, row, whole } from '../../../protocols/store/machine/shapes.ts';
import { newWorker } from '../../../work/workflows/journal/attendance.ts';
import { entryRow, type WholeEntry } from '../../../work/workflows/journal/commands.ts';
import { changing } from '../../../work/workflows/journal/reducer.ts';
import { keep } from '../../../work/workflows/journal/retention.ts';
import { type Change, Declared } from '../../../work/workflows/journal/rows/change.ts';
import { add } from '../../../work/workflows/journal/rows/entries.ts';
import { newRun, payerOf } from '../../../work/workflows/journal/rows/run.ts';
import { children, part } from '../../../work/workflows/journal/rows/tables.ts';
import { buffer } from '../../../work/workflows/journal/signals.ts';
import { lease } from '../../../work/workflows/journal/worker-leases.ts';

const serves = v.array(v.strictTuple([v.string(), v.number(), v.number(), v.optional(v.number())]));
const signalRow = row({ name: v.string(), node: knownNode, value: v.optional(bytes()) });
const snapshotSchema = v.strictObject({
  workers: v.array(v.strictTuple([knownNode, v.strictTuple([whole(), whole()]), serves, v.optional(v.string())])),
  runs: v.array(
    v.strictTuple([
      ...([v.string(), v.string(), knownNode, v.number(), v.optional(v.number())] as const),
      ...([v.number(), v.number(), v.optional(knownNode)] as const),
      v.array(entryRow.schema),
      v.array(signalRow.schema),
    ]),
  ),
});

/** No feature had added to the journal in format 5. */
export const convertJournal: Converter = (snapshot, deadlines, context) =>
  changing(new Declared([], []), context, (change) => convert(change, snapshot, deadlines));

/** Runs that have ended get the default retention, counted from their end. */
function convert(change: Change, snapshot: Value, deadlines: ReadonlyMap<string, number>): void {
  const { rows, workers, runs, time } = change;
  const former = v.parse(snapshotSchema, snapshot ?? { workers: [], runs: [] });
  for (const [node, session, served, name] of former.workers) {
    const worker = workers.add({ ...newWorker(node, session, 0), name });
    workers.serve(node, served);
    lease(change, worker, deadlines.get(`n/${node}`) ?? time);
  }
  for (const [id, workflow, starter, number, parent, version, token, owner, entries, signals] of former.runs) {
    const run = newRun({ number, id, workflow, starter, parent, startedAt: entries[0]?.at ?? time });
    runs.add(Object.assign(run, { version, token, owner }));
    for (const entry of entries) add(rows, run, entry as WholeEntry);
    for (const signal of signals) buffer(rows, run, signal);
    if (parent !== undefined) rows.put(children, [parent, part.child, number], true, payerOf(run));
    const worker = owner === undefined ? undefined : workers.get(owner);
    if (worker !== undefined) Object.assign(worker, { load: worker.load + 1, latest: Math.max(worker.latest, token) });
    if (run.ended === undefined) continue;
    run.waiting = 0;
    run.spoiled = 0; // Format 5 has dropped the results.
    keep(change, run);
    change.deferred.add(run);
  }
}
