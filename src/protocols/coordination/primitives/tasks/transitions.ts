/** How one task moves between its states. `dependencies.ts` passes its end on to other tasks. */

import { dateAt, endOfDelay, type RowContext, storeRules, timeOfDate } from '../../../store/declare.ts';
import { type Cause, type Holder, keepOpenMs, maxDelayMs, maxEventValueBytes, readyOf } from './commands.ts';
import { noteAdded } from './deduplication.ts';
import type { Queue } from './queue.ts';
import type { Changes, TaskStore } from './store.ts';
import { inputOf, successors, type Task, takenOf } from './task.ts';
import { nextWaiter, removeWaiter, type Waiter } from './workers.ts';

/** A waiting worker must confirm an assigned task within this time, or it is presumed dead. */
export const confirmMs = 2_000;

/** Returns the fields of a task that waits for `ms`. */
export const delayed = ({ date, follows }: RowContext, ms: number) => ({
  notBefore: date + ms,
  ...(follows(storeRules.dates) && { delayedAt: date }),
});

/** Returns the agreed time from which a task may start. */
export function startOf(context: RowContext, task: Task, changes: Changes = {}): number {
  const { notBefore = task.notBefore, delayedAt = task.delayedAt } = changes;
  if (context.setBack === undefined) return timeOfDate(notBefore, context);
  // A task from before the rule `dates` has no `delayedAt`. But a pause after a failure is a delay,
  // and no date may lie that far ahead.
  const isDelay = task.failures > 0 || notBefore > context.date + maxDelayMs;
  const since = delayedAt ?? (isDelay ? dateAt(context.rows, task.addedAt) : 0);
  return timeOfDate(endOfDelay(since, notBefore, context), context);
}

/** Takes a task from its holder, if any: it becomes waiting, asking or ready, or is assigned to a waiting worker. */
export function requeue(store: TaskStore, task: Task, changes: Changes = {}): void {
  const { context } = store;
  const { after = task.after } = changes;
  const startsAt = startOf(context, task, changes);
  const queue = store.queue(task.queue);
  const free = (state: Task['state'], dueAt?: number): void =>
    store.change(task, { ...changes, holder: undefined, state, dueAt });
  if (after.length > 0) free('waiting');
  else if (startsAt > context.time) free('waiting', startsAt);
  else if (task.questionBy !== undefined) free('asking', context.time + keepOpenMs);
  // `assignAll` or `take` decides when it begins.
  else if (task.group !== undefined || queue.config.limits || queue.config.isPaused) free('ready');
  else if (task.for !== undefined) {
    free('ready');
    context.emit(readyOf(task.queue), { for: task.for });
  } else {
    const waiter = nextWaiter(context, queue);
    if (waiter === undefined) free('ready');
    else assign(store, queue, waiter, task, changes);
  }
}

export function assign(store: TaskStore, queue: Queue, waiter: Waiter, task: Task, changes: Changes = {}): void {
  removeWaiter(store.context, queue, waiter);
  const { context, rows } = store;
  const { holder } = waiter;
  const knows = mayDeliver(store, holder, { ...task, ...changes });
  hold(store, task, { ...holder, knows }, knows ? holder.leaseMs : confirmMs, changes);
  context.emit(readyOf(task.queue), { id: holder.id, ...(knows && { delivery: [context.time, takenOf(rows, task)] }) });
}

/**
 * A worker that begins without confirming looks like one that died while it waited. So it must have just shown that it
 * is alive, or its lease must end as soon as a confirmation would. And its loss must be the task's first of many.
 */
function mayDeliver({ sender, rows }: TaskStore, { knows, node, epoch, leaseMs }: Holder, task: Task): boolean {
  if (!knows || task.losses > 0 || task.maxLosses !== undefined || task.noteBy !== undefined) return false;
  const isAlive = sender?.node === node && sender.epoch === epoch;
  return (isAlive || leaseMs <= confirmMs) && inputOf(rows, task).length <= maxEventValueBytes;
}

export function hold(
  store: TaskStore,
  task: Task,
  holder: Holder,
  leaseMs: number,
  changes: Changes = {},
  isTold = true,
): void {
  const { context } = store;
  const [token, dueAt] = [context.nextToken(), context.time + leaseMs];
  store.change(task, { ...changes, holder, former: undefined, token, state: 'running', dueAt }, isTold);
}

/** Returns a task to its former holder, which responded before another worker took the task. */
export function regain(store: TaskStore, task: Task, changes: Changes, leaseMs: number): void {
  const state = task.questionBy === undefined ? 'running' : 'asking';
  store.change(task, { ...changes, state, dueAt: store.context.time + leaseMs });
}

export function end(store: TaskStore, task: Task, state: 'done' | 'failed' | 'cancelled', changes: Changes = {}): void {
  store.dropRemark(task, 'question');
  // Answers are kept only for a failed task, which can be retried.
  if (state !== 'failed') store.dropAnswers(task);
  if (state === 'cancelled') noteAdded(store.context, task);
  if (task.isReplaced) store.rows.delete(successors, [task.number]);
  store.change(task, { ...changes, state, holder: undefined, dueAt: undefined, isReplaced: false });
}

/** Replaces the task's error by one of the validators. Must be followed by a change. */
export function blame(store: TaskStore, task: Task, cause: Cause): void {
  store.dropRemark(task, 'error');
  store.dropRemark(task, 'failure');
  task.cause = cause;
}
