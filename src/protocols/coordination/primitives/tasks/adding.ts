/** Adds tasks, and decides what a key that is in use means. */

import { isSameStored } from '../../../../base/encoding/same-value.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done, shareOf } from '../../../store/declare.ts';
import { type CommandOf, maxDelayMs, type NewTaskCommand } from './commands.ts';
import { noteAdded, wasAdded } from './deduplication.ts';
import { dependOn, endForGood, followFailures, spreadFrom } from './dependencies.ts';
import { refused } from './refusals.ts';
import type { TaskStore } from './store.ts';
import { inputOf, newTask, successors, type Task } from './task.ts';
import { delayed, requeue } from './transitions.ts';

export function add(store: TaskStore, { queue, tasks, epoch }: CommandOf<'add'>, node: NodeId): Answer {
  const { context, rows } = store;
  store.queue(queue, node);
  if (epoch !== undefined) store.sender = { node, epoch };
  let added = 0;
  for (const given of tasks) {
    const { key, addId, delayMs } = given;
    const known = store.find(queue, key);
    if (addId !== undefined && (known?.addId === addId || wasAdded(rows, queue, key, addId))) continue;
    if (known !== undefined && !given.replace && (known.state !== 'cancelled' || addId === undefined)) {
      if (!isSameWork(store, known, given)) return refused('ALREADY_EXISTS', { key });
      continue;
    }
    if (given.notBefore > context.date + maxDelayMs) return refused('INVALID_ARGUMENT', { reason: 'too-far-ahead' });
    const timed = delayMs === undefined ? given : { ...given, ...delayed(context, delayMs) };
    const refusal = (given.replace ? replace : create)(store, queue, timed, node, known);
    if (refusal !== undefined) return refusal;
    added += 1;
  }
  return done(added);
}

function isSameWork({ rows }: TaskStore, known: Task, { input, group }: NewTaskCommand): boolean {
  const next = known.isReplaced ? rows.get(successors, [known.number])?.[0] : undefined;
  const newest = next ?? { input: inputOf(rows, known), group: known.group || undefined };
  return newest.group === group && isSameStored(newest.input, input);
}

function replace(store: TaskStore, queue: string, given: NewTaskCommand, node: NodeId, old?: Task): Answer | undefined {
  const { key, addId, after } = given;
  // It could close a cycle, and a successor's dependencies could be gone when its time comes.
  if (after.length > 0) return refused('INVALID_ARGUMENT', { reason: 'replace-after' });
  if (old?.state === 'done' && old.dependents > 0) return refused('ALREADY_EXISTS', { key, reason: 'needed' });
  noteAdded(store.context, { queue, key, addId, addedBy: node, addedAt: store.context.time });
  if (old?.holder === undefined) return create(store, queue, given, node, old);
  store.rows.put(successors, [old.number], [given, node], {
    node,
    name: queue,
    share: shareOf(given.subject, 'task', queue, key),
  });
  store.change(old, { isReplaced: true });
  return undefined;
}

/** Call it when a task's holder lets go. Starts the task's successor in its place, and returns false if it has none. */
export function startOver(store: TaskStore, task: Task): boolean {
  const next = task.isReplaced ? store.rows.get(successors, [task.number]) : undefined;
  if (next !== undefined) create(store, task.queue, next[0], next[1], task);
  return next !== undefined;
}

/** Stores a new task, in the place of `old` if there is one. Returns a refusal, or undefined. */
function create(store: TaskStore, queue: string, given: NewTaskCommand, node: NodeId, old?: Task): Answer | undefined {
  const { context } = store;
  // Tasks that wait for the old one know it by its number, and then wait for the new one.
  const heir = old !== undefined && old.state !== 'cancelled' && old.dependents > 0 ? old : undefined;
  if (old !== undefined) {
    if (old.state !== 'done' && old.state !== 'cancelled') endForGood(store, old, 'cancelled');
    noteAdded(context, old);
    store.remove(old);
    store.steps -= 1;
  }
  const turn = context.nextToken();
  const task = newTask(heir?.number ?? turn, queue, given, node, context.time);
  task.turn = turn;
  task.dependents = heir?.dependents ?? 0;
  // A late answer to a question of the old task must not pass for one to the new task's first.
  if (old !== undefined) task.asked = old.asked;
  for (const other of new Set(given.after)) {
    const dependency = store.find(queue, other);
    if (dependency === undefined || dependency.state === 'cancelled') return refused('NOT_FOUND', { key: other });
    dependOn(store, task, dependency);
  }
  store.add(task, given.input);
  requeue(store, task);
  followFailures(store, task);
  spreadFrom(store, task);
  return undefined;
}
