/** The commands that change one task: those of its holder, and those that any node may send. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import { backoffDelay } from '../../../../base/runtime/backoff.ts';
import { type Answer, done, renewed } from '../../../store/declare.ts';
import { startOver } from './adding.ts';
import { type CommandOf, type Holder, maxBackoffMs } from './commands.ts';
import { cancel, fail, finish, spreadFrom } from './dependencies.ts';
import { keepSlot } from './limits.ts';
import { answer, ask, forgetQuestions, takeNote } from './questions.ts';
import { refused } from './refusals.ts';
import type { Changes, TaskStore } from './store.ts';
import { lose } from './taking.ts';
import type { Task } from './task.ts';
import { delayed, regain, requeue } from './transitions.ts';
import { nextWaiter } from './workers.ts';

type HolderCommand = CommandOf<'renew' | 'finish' | 'fail' | 'giveBack' | 'ask'>;

/** The longest time for which a task that was given back is kept from workers. */
const givenBackMs = 1_000;

export function applyAsHolder(store: TaskStore, task: Task | undefined, command: HolderCommand, node: NodeId): Answer {
  if (task === undefined) return refused('GRANT_LOST', { reason: 'unknown' });
  const { former } = task;
  if (former?.node === node && task.token === command.token && mayGoOn(store, task, command))
    regain(store, task, { holder: former, losses: task.losses - 1 }, former.leaseMs);
  const { token, holder, state } = task;
  if (token !== command.token || holder?.node !== node) {
    if (isRepeated(command, task)) return done();
    return refused('GRANT_LOST', { reason: state === 'cancelled' ? 'withdrawn' : 'expired' });
  }
  if (command.kind === 'tasks.ask') return ask(store, task, command, node);
  if (command.kind === 'tasks.renew') renew(store, task, holder, command);
  else if (startOver(store, task)) return done();
  else if (command.kind === 'tasks.finish') finish(store, task, command.result);
  else if (command.kind === 'tasks.fail') failAttempt(store, task, command, node);
  else giveBack(store, task, command, holder);
  return done();
}

/** The slot of a worker whose lease expired may be taken by now. It can then still report how its work ended. */
function mayGoOn(store: TaskStore, task: Task, { kind }: HolderCommand): boolean {
  if (task.group === undefined || (kind !== 'tasks.renew' && kind !== 'tasks.ask')) return true;
  return store.group(store.queue(task.queue), task.group).readmits(task);
}

function renew(store: TaskStore, task: Task, holder: Holder, { note, position, begun }: CommandOf<'renew'>): void {
  const changes: Changes = { dueAt: renewed(task.dueAt, store.context.time, holder.leaseMs) };
  if (begun !== undefined) changes.holder = { ...holder, knows: begun };
  if (note === undefined) store.update(task, changes);
  else {
    takeNote(store, task, note, holder.node, position);
    store.change(task, changes);
  }
}

/** Returns true for a command that has run, and whose reply was lost. */
function isRepeated({ kind, token }: HolderCommand, task: Task): boolean {
  if (token !== task.token || task.holder !== undefined) return false;
  return kind === 'tasks.finish' ? task.state === 'done' : kind === 'tasks.fail' || kind === 'tasks.giveBack';
}

function failAttempt(store: TaskStore, task: Task, command: CommandOf<'fail'>, node: NodeId): void {
  const { error, failure, retry, pauseMs } = command;
  const { context } = store;
  const failures = task.failures + Number(pauseMs === undefined);
  store.remark(task, 'error', error, node);
  if (failure === undefined) store.dropRemark(task, 'failure');
  else store.remark(task, 'failure', failure, node);
  if (pauseMs === undefined) forgetQuestions(store, task);
  if (!retry || failures >= task.attempts) {
    fail(store, task, { failures, cause: undefined });
    return;
  }
  const backoffMs =
    pauseMs === undefined
      ? backoffDelay(failures - 1, task.backoffMs, maxBackoffMs)
      : Math.max(pauseMs, task.backoffMs);
  store.dropRemark(task, 'question');
  requeue(store, task, {
    failures,
    cause: undefined,
    turn: lateTurn(store, task),
    ...delayed(context, backoffMs),
  });
}

/** Lets other tasks run before the next attempt. A task with a group keeps its place, and the group waits its turn. */
const lateTurn = ({ context }: TaskStore, task: Task): number =>
  task.group === undefined ? context.nextToken() : task.turn;

function giveBack(store: TaskStore, task: Task, command: CommandOf<'giveBack'>, holder: Holder): void {
  const { note, position, aside, lost } = command;
  const { context } = store;
  if (note !== undefined) takeNote(store, task, note, holder.node, position);
  if (lost) {
    lose(store, task, holder);
    return;
  }
  if (aside) {
    requeue(store, task, { turn: lateTurn(store, task), ...delayed(context, givenBackMs) });
    return;
  }
  // Delay the task if no worker is waiting. Otherwise the same worker would take it again immediately.
  const goesOn = task.questionBy !== undefined || nextWaiter(context, store.queue(task.queue)) !== undefined;
  requeue(store, task, goesOn ? {} : delayed(context, Math.min(task.backoffMs, givenBackMs)));
}

export function hasten(store: TaskStore, { queue, key }: CommandOf<'hasten'>): Answer {
  const task = store.find(queue, key);
  if (task?.state !== 'waiting' || task.failures === 0) return done(false);
  requeue(store, task, { failures: 0, notBefore: 0 });
  return done(true);
}

/** Answers, cancels or retries a task. Any node may do that. */
export function manage(store: TaskStore, command: CommandOf<'answer' | 'cancel' | 'retry'>, node: NodeId): Answer {
  const task = store.find(command.queue, command.key);
  if (task === undefined || task.state === 'cancelled' || task.state === 'done') return done(false);
  if (command.kind === 'tasks.answer') return answer(store, task, command, node);
  if (command.kind === 'tasks.cancel') {
    keepSlot(store, task);
    cancel(store, task);
    return done(true);
  }
  const hasFailed = task.state === 'failed' && task.after.length === 0;
  if (!hasFailed && task.holder === undefined) return done(false);
  if (startOver(store, task)) return done(true);
  forgetQuestions(store, task);
  requeue(store, task, { failures: 0, losses: 0, notBefore: 0 });
  if (hasFailed) spreadFrom(store, task);
  return done(true);
}
