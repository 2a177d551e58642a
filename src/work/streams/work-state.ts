/** Tells from the rows of runs, tasks and alarms whether the work that wrote a stream may write it again. */
import { decodeValue, encodeValue } from '../../base/encoding/codec.ts';
import { thrownIn } from '../../base/thrown.ts';
import { isOpen, readTask, remarks } from '../../protocols/coordination/primitives/tasks/task.ts';
import type { RowReader } from '../../protocols/store/declare.ts';
import { taskOfCall } from '../schedules/alarm-calls.ts';
import { entryAt, isStale } from '../workflows/journal/rows/entries.ts';
import { findRun } from '../workflows/journal/rows/run.ts';
import { maxStreamErrorBytes, type Work } from './commands.ts';

/** `over`: it will not write again, but other work may. The bytes are the error with which it has failed for good. */
export type WorkState = 'open' | 'over' | Uint8Array;

export function stateOfWork(rows: RowReader, work: Work): WorkState {
  if (work[0] !== 'run') return ofTask(rows, work[0] === 'task' ? work[1] : taskOfCall(rows, work[1]));
  const [, token, id, call] = work;
  const run = findRun(rows, id);
  // A higher number is that of a later run with this id.
  if (run === undefined || run.number > token || run.ended === 'done') return 'over';
  if (run.ended === 'cancelled') return reason(`Run '${id}' was cancelled.`);
  if (run.ended === 'failed') return reason(`Run '${id}' has failed.`, entryAt(rows, run, run.length - 1).value);
  const hasStepEnded = call !== undefined && isStale(rows, run, { kind: 'done', call, name: '' });
  return hasStepEnded && run.undoing === undefined ? 'over' : 'open';
}

export const isDurableCall = (rows: RowReader, work: Work): boolean =>
  work[0] === 'run' && findRun(rows, work[2])?.agent !== undefined;

export function subjectOfWork(rows: RowReader, work: Work): string | undefined {
  if (work[0] === 'run') return findRun(rows, work[2])?.subject;
  return work[0] === 'task' ? readTask(rows, work[1])?.subject : undefined;
}

function ofTask(rows: RowReader, number: number | undefined): WorkState {
  const task = number === undefined ? undefined : readTask(rows, number);
  if (task === undefined || task.state === 'done') return 'over';
  if (isOpen(task)) return 'open';
  if (task.state === 'cancelled') return reason(`Task '${task.key}' was cancelled.`);
  return reason(
    `Task '${task.key}' has failed.`,
    rows.get(remarks, [task.number, 'failure']) as Uint8Array | undefined,
  );
}

/** Returns the work's own error, or as much of its message as a stream can keep, or else `text`. */
function reason(text: string, stored?: Uint8Array): Uint8Array {
  const decoded = stored && decodeValue(stored);
  if (stored && decoded?.ok && stored.length <= maxStreamErrorBytes) return stored;
  const message = decoded?.ok ? thrownIn(decoded.value).message : text;
  return encodeValue({ name: 'Error', message: message.slice(0, maxStreamErrorBytes / 4).toWellFormed() });
}
