/** Removes ended tasks, when their time is over or on request. */

import type { RowDeadline } from '../../../store/declare.ts';
import { type Answer, dateAt, done, type RowReader } from '../../../store/declare.ts';
import type { CommandOf, Keep } from './commands.ts';
import { cancel, giveUp } from './dependencies.ts';
import { endedLists } from './queue.ts';
import type { TaskStore } from './store.ts';
import { isReadyList, listOf, lists, type Task } from './task.ts';

export function setRetention(store: TaskStore, name: string, keep: Keep): void {
  const queue = store.queue(name);
  queue.keep(keep, (list) => (store.oldest(queue, list) as Task).changedAt);
}

/** The clock of a task's sender is taken to be right within this time. */
const maxSkewMs = 86_400_000;

/** Returns false for a key that the library has generated, which begins with the date of its task (`new-task.ts`). */
export function hasChosenKey(rows: RowReader, { key, addedAt }: Task): boolean {
  if (!/^[\da-f]{32}$/.test(key)) return true;
  return Math.abs(Number.parseInt(key.slice(0, 14), 16) / 1_024 - dateAt(rows, addedAt)) > maxSkewMs;
}

/** Removes the tasks of a list whose time is over. Ready tasks that nobody has taken fail instead. */
export function sweep(store: TaskStore, name: string, list: number, { at }: RowDeadline): void {
  const { time } = store.context;
  const queue = store.queue(name);
  queue.cancelSweep(list);
  // If the deadline comes early, space is needed. It then removes one task, so that the machine can count them.
  let isShort = at > time;
  for (let task = store.oldest(queue, list); task !== undefined; task = store.oldest(queue, list)) {
    if (store.steps <= 0 || queue.dueAt(list, task.changedAt, isShort) > time) {
      queue.sweepFor(list, task.changedAt);
      return;
    }
    isShort = false;
    store.steps -= 1;
    if (isReadyList(list)) giveUp(store, task, { code: 'abandoned' });
    else forget(store, task);
  }
}

export function deleteOne(store: TaskStore, { queue, key }: CommandOf<'delete'>): Answer {
  const task = store.find(queue, key);
  if (task === undefined || !endedLists.includes(listOf(task))) return done(false);
  forget(store, task);
  return done(true);
}

export function deleteEnded(store: TaskStore, { queue: name, state }: CommandOf<'deleteEnded'>): Answer {
  const queue = store.queue(name);
  const list = lists[state];
  let deleted = 0;
  for (; store.steps > 0 && queue.count(list) > 0; deleted++) {
    store.steps -= 1;
    forget(store, store.oldest(queue, list) as Task);
  }
  return done({ deleted, left: queue.count(list) });
}

function forget(store: TaskStore, task: Task): void {
  // Nobody can retry it any more, so the tasks that wait for it will never run.
  if (task.state === 'failed') cancel(store, task);
  store.remove(task);
}
