/** The commands that only the holder of a task may send. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done } from '../../machine/context.ts';
import { type CommandOf, maxBackoffMs, maxQuestions } from './commands.ts';
import { fail, finish } from './dependencies.ts';
import { refused, tooMany } from './refusals.ts';
import type { TaskStore } from './store.ts';
import { answersOf, questionOf, type Task } from './task.ts';
import { regain, requeue } from './transitions.ts';
import { nextWaiter } from './workers.ts';

type HolderCommand = CommandOf<'renew' | 'finish' | 'fail' | 'giveBack' | 'ask'>;

export function applyAsHolder(store: TaskStore, command: HolderCommand, node: NodeId): Answer {
  const task = store.find(command.queue, command.key);
  if (task === undefined) return refused('GRANT_LOST', { reason: 'unknown' });
  const { former } = task;
  if (former?.node === node && task.token === command.token)
    regain(store, task, { holder: former, losses: task.losses - 1 }, former.leaseMs);
  const { token, holder, state } = task;
  if (token !== command.token || holder?.node !== node) {
    if (isRepeated(command, task)) return done();
    return refused('GRANT_LOST', { reason: state === 'cancelled' ? 'withdrawn' : 'expired' });
  }
  if (command.kind === 'tasks.ask') return ask(store, task, command.question, node);
  if (command.kind === 'tasks.finish') finish(store, task, command.result);
  else if (command.kind === 'tasks.fail') failAttempt(store, task, command, node);
  else {
    const { note } = command;
    const dueAt = store.context.time + holder.leaseMs;
    if (note !== undefined) store.remark(task, 'note', note, node);
    if (command.kind === 'tasks.giveBack') giveBack(store, task);
    else if (note === undefined) store.update(task, { dueAt });
    else store.change(task, { dueAt });
  }
  return done();
}

/** Returns true for a command that has run, and whose reply was lost. */
function isRepeated({ kind, token }: HolderCommand, task: Task): boolean {
  if (token !== task.token || task.holder !== undefined) return false;
  return kind === 'tasks.finish' ? task.state === 'done' : kind === 'tasks.fail' || kind === 'tasks.giveBack';
}

function failAttempt(store: TaskStore, task: Task, { error, retry, pauseMs }: CommandOf<'fail'>, node: NodeId): void {
  const { context } = store;
  const failures = task.failures + Number(pauseMs === undefined);
  store.remark(task, 'error', error, node);
  if (!retry || failures >= task.attempts) {
    fail(store, task, { failures, cause: undefined });
    return;
  }
  const backoffMs =
    pauseMs === undefined
      ? Math.min(maxBackoffMs, task.backoffMs * 2 ** (failures - 1))
      : Math.max(pauseMs, task.backoffMs);
  store.dropRemark(task, 'question');
  // Move the task to the back, so that other tasks run before the retry.
  requeue(store, task, { failures, cause: undefined, turn: context.nextToken(), notBefore: context.time + backoffMs });
}

function giveBack(store: TaskStore, task: Task): void {
  const { context } = store;
  // Delay the task if no worker is waiting. Otherwise the same worker would take it again immediately.
  const goesOn = task.questionBy !== undefined || nextWaiter(context, store.queue(task.queue)) !== undefined;
  requeue(store, task, goesOn ? {} : { notBefore: context.time + task.backoffMs });
}

function ask(store: TaskStore, task: Task, question: string, node: NodeId): Answer {
  const answered = answersOf(store.rows, task).find(([asked]) => asked === question);
  if (answered !== undefined) return done(answered[1]);
  if (questionOf(store.rows, task) === question) return done();
  if (task.answers >= maxQuestions) return tooMany('questions-per-task', maxQuestions);
  store.remark(task, 'question', question, node);
  store.change(task, { state: 'asking' });
  return done();
}
