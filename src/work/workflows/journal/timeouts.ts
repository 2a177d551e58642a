/** Ends the waits whose time is up, so that no late answer counts, even while the run has no owner. */

import type { RowDeadline } from '../../../protocols/store/declare.ts';
import { tellOwner } from './agent-runs.ts';
import { type Change, maxRunsAtOnce } from './change.ts';
import { runTopic } from './commands.ts';
import { add, entryAt } from './entries.ts';
import { payerOf, type Run } from './run.ts';
import { part, timeouts } from './tables.ts';

export const timeoutPrefix = 'waits ';

const timer = ({ number }: Run, at: number): RowDeadline => ({ at, key: `${timeoutPrefix}${number}`, kind: 'timer' });

/** Sets the one deadline of a run to the earliest timeout of its waits. */
export function watchTimeouts({ rows, context }: Change, run: Run): void {
  const isWaiting = run.ended === undefined && run.waiting > 0;
  const at = isWaiting ? rows.first(timeouts, [run.number, part.timeout])?.[0][2] : undefined;
  if (at === run.timeoutAt) return;
  if (run.timeoutAt !== undefined) context.unschedule(timer(run, run.timeoutAt));
  if (at !== undefined) context.schedule(timer(run, at), payerOf(run));
  run.timeoutAt = at;
}

/** Fails a portion of the waits that are overdue. */
export function timeOut(change: Change, run: Run): void {
  const { rows, context, time } = change;
  if (run.timeoutAt === undefined || run.timeoutAt > time) return;
  context.unschedule(timer(run, run.timeoutAt));
  run.timeoutAt = undefined;
  const { length } = run;
  for (const [[, , at, index]] of rows.range(timeouts, [run.number, part.timeout]).take(maxRunsAtOnce)) {
    if (at > time) break;
    const { node, call, name } = entryAt(rows, run, index);
    add(rows, run, { kind: 'failed', at: time, node, call, name });
  }
  watchTimeouts(change, run);
  if (run.length === length) return;
  tellOwner(change, run);
  context.emit(runTopic(run.id), true);
}
