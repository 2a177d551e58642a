/** The query behind `tasks.select`. It passes each task of a queue at most once, and leaves the terms to its caller. */

import * as v from 'valibot';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import type { Value } from '../../../../base/value.ts';
import { bytes, dateAt, type RowReader } from '../../../store/declare.ts';
import { type ScanPlace, scanPlace, type TaskQuery, taskRecord } from './commands.ts';
import { allLists, queues } from './queue.ts';
import { inputOf, listed, listsOf, numbers, questionIdOf, questionOf, readTask, remarks, type Task } from './task.ts';

type Scan = Extract<TaskQuery, { kind: 'tasks.scan' }>;

export const firstPlace: ScanPlace = ['', 0, 0, ''];

export const scannedTasks = v.object({
  tasks: v.array(
    v.object({
      ...v.pick(taskRecord, ['key', 'state', 'priority', 'failures', 'addedAt', 'changedAt']).entries,
      ...v.pick(taskRecord, ['error', 'failure', 'question', 'questionId', 'group']).entries,
      place: scanPlace,
      subject: v.optional(v.string()),
      input: v.optional(bytes()),
    }),
  ),
  next: v.optional(scanPlace),
});

/** A validator does nothing else while it answers. */
const maxVisits = 128;
/** A page ends when it has this many bytes. Its last task may exceed that. */
const maxPageBytes = 56 * 1024;

export function scan(rows: RowReader, query: Scan): Value {
  const tasks: Value[] = [];
  let [room, visitsLeft] = [maxPageBytes, maxVisits];
  for (const [place, number] of visits(rows, query)) {
    if (number !== undefined) {
      const task = { place, ...shown(rows, readTask(rows, number) as Task, query.inputs) };
      tasks.push(task);
      room -= encodeValue(task).length;
    }
    if (--visitsLeft === 0 || room <= 0) return { tasks, next: place };
  }
  return { tasks };
}

/** Yields the place behind each row that it reads, with the number of the task if that is to be shown. */
function* visits(rows: RowReader, query: Scan): Generator<readonly [ScanPlace, number?], void> {
  const wanted = query.states && [...new Set(query.states.flatMap(listsOf))].sort((a, b) => a - b);
  let [queue, below, list, after] = query.after;
  for (;;) {
    if (isWanted(queue, query) && wanted === undefined) {
      for (const [[, key], number] of rows.range(numbers, [queue], { after: [queue, String(after)] }))
        yield number < below ? [[queue, below, 0, key], number] : [[queue, below, 0, key]];
    }
    for (const one of isWanted(queue, query) ? (wanted ?? []).filter((later) => later >= list) : []) {
      const start = one === list && typeof after === 'number' ? after : 0;
      for (const [[, , version], number] of rows.range(listed, [queue, one], { after: [queue, one, start] })) {
        // A task that changes goes to the end of a list, where it would be met again.
        if (version >= below) break;
        yield [[queue, below, one, version], number];
      }
    }
    const following = queueAfter(rows, queue, query);
    if (following === undefined) return;
    [queue, below, list, after] = [following, endOf(rows, following), 0, ''];
    yield [[queue, below, list, after]];
  }
}

/** The mesh's own queues hold the calls of alarms and schedules. */
const isWanted = (queue: string, { queues: named }: Scan): boolean =>
  queue !== '' && !queue.startsWith('quorate/') && (named?.includes(queue) ?? true);

function queueAfter(rows: RowReader, queue: string, { queues: named }: Scan): string | undefined {
  if (named === undefined) return rows.first(queues, [], { after: [queue] })?.[0][0];
  return named.toSorted().find((one) => one > queue);
}

/** Returns a token above the numbers and versions of all tasks that a queue has now. */
function endOf(rows: RowReader, queue: string): number {
  const counts = rows.get(queues, [queue])?.[0] ?? [];
  const last = (list: number): number => rows.first(listed, [queue, list], { reverse: true })?.[0][2] ?? 0;
  return 1 + Math.max(0, ...allLists.filter((list) => counts[list]).map(last));
}

function shown(rows: RowReader, task: Task, withInput: true | undefined): Record<string, Value> {
  const { number, key, state, priority, failures, group, subject, cause } = task;
  const hasError = state !== 'done' && cause === undefined;
  const failure = hasError && task.failureBy !== undefined ? rows.get(remarks, [number, 'failure']) : undefined;
  const text = hasError && !failure && task.errorBy !== undefined ? rows.get(remarks, [number, 'error']) : undefined;
  const error = state === 'done' ? undefined : (cause ?? text);
  return {
    key,
    state,
    priority,
    failures,
    addedAt: dateAt(rows, task.addedAt),
    changedAt: dateAt(rows, task.changedAt),
    ...(group && { group }),
    ...(subject !== undefined && { subject }),
    ...(failure && { failure }),
    ...(error !== undefined && { error }),
    ...(task.questionBy !== undefined && { question: questionOf(rows, task), questionId: questionIdOf(task) }),
    ...(withInput && { input: inputOf(rows, task) }),
  };
}
