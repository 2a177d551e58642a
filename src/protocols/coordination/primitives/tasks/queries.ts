/** Answers the queries about tasks. Each reads one page of an index. */

import { encodePayload } from '../../../../base/encoding/codec.ts';
import type { Value } from '../../../../base/value.ts';
import { dateAt, type RowReader } from '../../../store/declare.ts';
import { maxPageQuestions, type TaskQuery, type TaskRecord, taskStates } from './commands.ts';
import { groups } from './group.ts';
import { pacesAfter } from './pace.ts';
import { allLists, queues } from './queue.ts';
import { scan } from './scan.ts';
import {
  asking,
  heads,
  listed,
  listsOf,
  numbers,
  questionIdOf,
  questionOf,
  rankOf,
  readTask,
  recordOf,
  type Task,
} from './task.ts';
import type { TaskState } from './tasks.ts';

/** Maximum number of tasks, and of their bytes, in one page. */
const maxPageTasks = 128;
const maxPageBytes = 64 * 1024;
const maxPageCriteria = 64;
const maxPageQueues = 64;
const maxPageGroups = 64;
/** Pauses are rare and have no index, so one page looks at this many queues. */
const maxScannedQueues = 1_024;

export function answerTo(query: TaskQuery, rows: RowReader): Value {
  switch (query.kind) {
    case 'tasks.get': {
      const number = rows.get(numbers, [query.queue, query.key]);
      return number === undefined ? undefined : recordOf(rows, readTask(rows, number) as Task, query.full);
    }
    case 'tasks.page':
      return page(rows, query);
    case 'tasks.scan':
      return scan(rows, query);
    case 'tasks.criteria':
      return criteria(rows, query.queue, query.after);
    case 'tasks.questions':
      return [...rows.range(asking, []).take(maxPageQuestions)].map(([[number]]) => question(rows, number, query.full));
    case 'tasks.queues':
      return queuesAfter(rows, query.after, query.full);
    case 'tasks.paces':
      return pacesAfter(rows, query.after);
    case 'tasks.pauses':
      return pausesAfter(rows, query.after);
    case 'tasks.groups':
      return groupsAfter(rows, query.queue, query.after);
  }
}

function page(rows: RowReader, { queue, after, state, full }: Extract<TaskQuery, { kind: 'tasks.page' }>): Value {
  const tasks: TaskRecord[] = [];
  let bytes = 0;
  for (const number of byVersion(rows, queue, state === undefined ? allLists : listsOf(state), after)) {
    const record = recordOf(rows, readTask(rows, number) as Task, full);
    bytes += encodePayload(record, Number.POSITIVE_INFINITY).length;
    if (tasks.length === maxPageTasks || (bytes > maxPageBytes && tasks.length > 0))
      return { tasks, next: tasks.at(-1)?.version };
    tasks.push(record);
  }
  return { tasks };
}

/** Merges lists, and yields the numbers of their tasks that changed after the version `after`. */
function* byVersion(rows: RowReader, queue: string, wanted: readonly number[], after: number): Generator<number, void> {
  const counts = rows.get(queues, [queue])?.[0] ?? [];
  const next = (list: number, version: number) => rows.first(listed, [queue, list], { after: [queue, list, version] });
  const firsts = wanted
    .map((list) => (counts[list] ? next(list, after) : undefined))
    .filter((row) => row !== undefined);
  for (;;) {
    const first = firsts.sort(([a], [b]) => b[2] - a[2]).pop();
    if (first === undefined) return;
    const [[, list, version], number] = first;
    yield number;
    const following = next(list, version);
    if (following !== undefined) firsts.push(following);
  }
}

function criteria(rows: RowReader, queue: string, after: readonly [priority: number, turn: number] | undefined): Value {
  const all = rows.range(heads, [queue], { after: after && [queue, rankOf(after[0]), after[1]] });
  const found = [...all.take(maxPageCriteria)];
  const last = found[maxPageCriteria - 1]?.[0];
  return { criteria: found.map(([, wanted]) => wanted), next: last && [rankOf(last[1]), last[2]] };
}

function question(rows: RowReader, number: number, isFull = false): Value {
  const task = readTask(rows, number) as Task;
  const { queue, key, holder, changedAt } = task;
  const by = holder && { holder: { node: holder.node, ...(holder.agent !== undefined && { agent: holder.agent }) } };
  return {
    queue,
    key,
    question: questionOf(rows, task),
    ...by,
    changedAt: dateAt(rows, changedAt),
    ...(isFull && { id: questionIdOf(task) }),
  };
}

function pausesAfter(rows: RowReader, after: string | undefined): Value {
  const pauses: Value[] = [];
  let room = maxPageBytes;
  let left = maxScannedQueues;
  for (const [[queue], row] of rows.range(queues, [], { after: after === undefined ? undefined : [after] })) {
    const { isPaused, pause } = row[7] ?? {};
    if (isPaused) {
      pauses.push({ queue, ...pause });
      room -= Buffer.byteLength(JSON.stringify(pauses.at(-1)));
    }
    if (room <= 0 || --left === 0) return { pauses, next: queue };
  }
  return { pauses };
}

function queuesAfter(rows: RowReader, after: string | undefined, isFull = false): Value {
  const found = [
    ...rows.range(queues, [], { after: after === undefined ? undefined : [after] }).take(maxPageQueues + 1),
  ];
  const counted = found.slice(0, maxPageQueues).map(([[name], row]) => {
    const [counts, { isPaused, limits } = {}] = [row[0], row[7]];
    const countOf = (state: TaskState): number => listsOf(state).reduce((sum, list) => sum + (counts[list] ?? 0), 0);
    const config = { ...(isPaused && { paused: true }), ...(limits && { perGroup: { ...limits } }) };
    return [name, taskStates.map(countOf), ...(isFull ? [config] : [])] as const;
  });
  return { queues: counted, next: found.length > maxPageQueues ? counted.at(-1)?.[0] : undefined };
}

function groupsAfter(rows: RowReader, queue: string, after: string | undefined): Value {
  const { isPaused, limits } = rows.get(queues, [queue])?.[7] ?? {};
  const all = rows.range(groups, [queue], { after: after === undefined ? undefined : [queue, after] });
  const found = [...all.take(maxPageGroups)].map(([[, group], [[waiting, ready, running], own, reason]]) => {
    const heldBack = isPaused && ready > 0 ? 'paused' : reason;
    return { group, waiting, ready, running, limits: { ...limits, ...own }, heldBack };
  });
  return { groups: found, next: found[maxPageGroups - 1]?.group };
}
