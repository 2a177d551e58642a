/** Turns the tasks of format 5, which were one value in the snapshot, into rows. */
import * as v from 'valibot';
import type { Value } from '../../../base/value.ts';
import { holder, type TaskRecord, taskRecord } from '../../../protocols/coordination/primitives/tasks/commands.ts';
import { noteSent } from '../../../protocols/coordination/primitives/tasks/deduplication.ts';
import { dependOn } from '../../../protocols/coordination/primitives/tasks/dependencies.ts';
import { withQuestion } from '../../../protocols/coordination/primitives/tasks/questions.ts';
import { TaskStore } from '../../../protocols/coordination/primitives/tasks/store.ts';
import { newTask } from '../../../protocols/coordination/primitives/tasks/task.ts';
import { addWaiter } from '../../../protocols/coordination/primitives/tasks/workers.ts';
import type { Converter } from '../../../protocols/store/machine/row-reducer.ts';
import { knownNode } from '../../../protocols/store/machine/shapes.ts';

const format5 = v.strictObject({
  /** Each task comes after its dependencies. */
  tasks: v.array(v.strictTuple([v.string(), taskRecord])),
  line: v.array(v.strictObject({ queue: v.string(), holder, until: v.number() })),
  sent: v.optional(v.array(v.strictTuple([knownNode, v.string(), v.number(), v.number()])), []),
});

export const convertTasks: Converter = (snapshot, deadlines, context) =>
  TaskStore.during(context, (store) => convert(store, snapshot, deadlines));

function convert(store: TaskStore, snapshot: Value, deadlines: ReadonlyMap<string, number>): void {
  if (snapshot === undefined) return;
  const { tasks, line, sent } = v.parse(format5, snapshot);
  for (const [queue, record] of tasks) convertTask(store, queue, record, deadlines.get(String(record.number)));
  for (const { queue, holder: worker, until } of line)
    addWaiter(store.context, store.queue(queue, worker.node), worker, until);
  for (const [node, queue, epoch, count] of sent) noteSent(store.context, node, queue, [epoch, count]);
}

function convertTask(store: TaskStore, queue: string, record: TaskRecord, deadline: number | undefined): void {
  const { state, version, changedAt, turn, failures, losses, token, holder, former, note, question, error } = record;
  const task = newTask(record.number, queue, record, record.addedBy, record.addedAt);
  for (const key of new Set(record.after)) {
    const dependency = state === 'cancelled' ? undefined : store.find(queue, key);
    // A cancelled task only shows what it waited for. No task has the number 0.
    if (dependency === undefined) task.after = [...task.after, [key, 0]];
    else dependOn(store, task, dependency);
  }
  store.add(task, record.input);
  if (record.result !== undefined) store.setResult(task, record.result);
  if (note !== undefined) store.remark(task, 'note', note, record.noteBy ?? record.addedBy);
  if (question !== undefined) store.remark(task, 'question', question, record.questionBy ?? record.addedBy);
  if (typeof error === 'string') store.remark(task, 'error', error, record.errorBy ?? record.addedBy);
  else task.cause = error;
  for (const answer of record.answers ?? []) store.addAnswer(task, answer);
  for (const asked of [...(record.answers ?? []).map(([one]) => one), ...(question === undefined ? [] : [question])])
    task.asked = withQuestion(task.asked, asked);
  if (question !== undefined) task.questionId = version;
  // In the other states, the deadline of the task's list takes over.
  const dueAt = state === 'waiting' || state === 'running' || state === 'asking' ? deadline : undefined;
  store.update(task, { state, version, changedAt, turn, failures, losses, token, holder, former, dueAt });
}
