/** The commands that add, answer, cancel and retry tasks. Any node may send them. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done } from '../../machine/context.ts';
import type { CommandOf } from './commands.ts';
import { cancel, dependOn, followFailures, spreadFrom } from './dependencies.ts';
import { refused } from './refusals.ts';
import type { TaskStore } from './store.ts';
import { inputOf, newTask, questionOf } from './task.ts';
import { requeue } from './transitions.ts';

/** How far in the future `notBefore` may be, in milliseconds. */
const maxAheadMs = 366 * 86_400_000;

export function add(store: TaskStore, { queue, tasks }: CommandOf<'add'>, node: NodeId): Answer {
  const { context, rows } = store;
  store.queue(queue, node);
  let added = 0;
  for (const given of tasks) {
    const { key, input } = given;
    const known = store.find(queue, key);
    if (known !== undefined) {
      if (Buffer.compare(inputOf(rows, known), input) !== 0) return refused('ALREADY_EXISTS', { key });
      continue;
    }
    if (given.notBefore > context.time + maxAheadMs) return refused('INVALID_ARGUMENT', { reason: 'too-far-ahead' });
    const task = newTask(context.nextToken(), queue, given, node, context.time);
    for (const other of new Set(given.after)) {
      const dependency = store.find(queue, other);
      if (dependency === undefined || dependency.state === 'cancelled') return refused('NOT_FOUND', { key: other });
      dependOn(store, task, dependency);
    }
    store.add(task, input);
    requeue(store, task);
    followFailures(store, task);
    added += 1;
  }
  return done(added);
}

export function manage(store: TaskStore, command: CommandOf<'answer' | 'cancel' | 'retry'>, node: NodeId): Answer {
  const task = store.find(command.queue, command.key);
  if (task === undefined || task.state === 'cancelled' || task.state === 'done') return done(false);
  if (command.kind === 'tasks.cancel') {
    cancel(store, task);
    return done(true);
  }
  if (command.kind === 'tasks.retry') {
    const hasFailed = task.state === 'failed' && task.after.length === 0;
    if (!hasFailed && task.holder === undefined) return done(false);
    store.dropRemark(task, 'question');
    requeue(store, task, { failures: 0, losses: 0, notBefore: 0 });
    if (hasFailed) spreadFrom(store, task);
    return done(true);
  }
  const question = questionOf(store.rows, task);
  if (question === undefined) return done(false);
  store.dropRemark(task, 'question');
  store.addAnswer(task, [question, command.answer, node]);
  if (task.holder === undefined) requeue(store, task);
  else store.change(task, { state: 'running' });
  return done(true);
}
