/** Task queues in rows. This file only routes commands and deadlines; `task.ts` describes the rows. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type {
  Leases,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReader,
  RowReducer,
} from '../../../store/declare.ts';
import { type Answer, done, onSession, type Payer } from '../../../store/declare.ts';
import { add } from './adding.ts';
import { type CommandOf, type TaskCommand, type TaskQuery, taskCommands, taskQueries } from './commands.ts';
import { forgetAdded, forgetSent, isOvertaken, noteSent, wasSent } from './deduplication.ts';
import { continueSpread, giveUp } from './dependencies.ts';
import { exchange } from './exchange.ts';
import { freeSlot, pause, review, setLimits } from './limits.ts';
import { answerTo } from './queries.ts';
import { deadlineIn } from './queue.ts';
import { refused } from './refusals.ts';
import { deleteEnded, deleteOne, hasChosenKey, setRetention, sweep } from './retention.ts';
import { assignAll } from './scheduler.ts';
import { TaskStore } from './store.ts';
import { endLease, endWait, leave, loseProcesses, take } from './taking.ts';
import type { Task } from './task.ts';
import { applyAsHolder, hasten, manage } from './task-commands.ts';
import { requeue, startOf } from './transitions.ts';

/** A result of up to this many bytes is never refused. Nor is a reference: its value was admitted before the upload. */
const smallResultBytes = 1_024;

export class TasksReducer implements RowReducer<TaskCommand, TaskQuery> {
  readonly name = 'tasks';
  readonly commands = taskCommands;
  readonly queries = taskQueries;
  readonly renewal = 'tasks.renew';
  readonly leases: Leases<CommandOf<'renew'>> = {
    attach: ({ queue, key }, context) =>
      TaskStore.during(context, (store) => {
        const task = store.find(queue, key) as Task;
        store.update(task, { dueAt: onSession });
        return String(task.number);
      }),
    detach: (number, dueAt, context) =>
      TaskStore.during(context, (store) => store.update(store.task(Number(number)) as Task, { dueAt })),
  };

  quotaClassOf(command: TaskCommand): QuotaClass {
    switch (command.kind) {
      case 'tasks.add':
        return 'new';
      case 'tasks.take':
        // Nothing else limits the number of waiting workers. One that is refused polls.
        return command.waitMs > 0 ? 'open' : 'end';
      case 'tasks.renew':
        return command.note === undefined ? 'end' : 'open';
      case 'tasks.finish':
        return command.result.length > smallResultBytes ? 'open' : 'end';
      case 'tasks.exchange':
        if (command.waitMs !== undefined) return 'open';
        return command.ended.some((one) => one[2].length > smallResultBytes) ? 'open' : 'end';
      case 'tasks.ask':
      case 'tasks.answer':
      case 'tasks.retry':
      case 'tasks.limit':
        return 'open';
      case 'tasks.pause':
        return command.paused ? 'open' : 'end';
      default:
        return 'end';
    }
  }

  apply(command: TaskCommand, context: RowCommandContext): Answer {
    const { client } = context;
    const sent = 'sent' in command ? command.sent : undefined;
    if (sent !== undefined && wasSent(context.rows, client, command.queue, sent)) return done();
    if (sent !== undefined && isOvertaken(context.rows, client, command.queue, sent)) return this.answerOvertaken();
    if (command.kind === 'tasks.add')
      for (const { subject, hasBegun } of command.tasks) if (!hasBegun) context.limitTo(subject);
    return during(context, (store) => {
      const answer = route(store, command, client);
      if ('keep' in command && command.keep !== undefined) setRetention(store, command.queue, command.keep);
      if (sent !== undefined) noteSent(context, client, command.queue, sent);
      return answer;
    });
  }

  protected answerOvertaken(): Answer {
    return refused('CONFLICT', { reason: 'overtaken' });
  }

  query(query: TaskQuery, rows: RowReader): Answer {
    return done(answerTo(query, rows));
  }

  redate({ key }: RowDeadline, context: RowContext): void {
    if (typeof key !== 'number') return;
    during(context, (store) => {
      const task = store.task(key);
      if (task?.state === 'waiting') store.update(task, { dueAt: startOf(context, task) });
    });
  }

  /** A list is forgotten in order, so its oldest task decides. */
  payerOfKey({ key }: RowDeadline, context: RowContext): Payer | undefined {
    const { number: list, name } = deadlineIn(`${key}`);
    return TaskStore.during(context, (store) => {
      const queue = store.queue(name);
      const task = store.oldest(queue, list);
      return task && hasChosenKey(context.rows, task) ? queue.payer : undefined;
    });
  }

  expire(deadline: RowDeadline, context: RowContext): void {
    during(context, (store) => {
      const { key } = deadline;
      if (typeof key === 'number') return expireTask(store, key);
      const { purpose, number, name } = deadlineIn(key);
      if (purpose === 'sweep') sweep(store, name, number, deadline);
      else if (purpose === 'waiter') endWait(store, name, number);
      else if (purpose === 'spread') continueSpread(store, number);
      else if (purpose === 'lost') loseProcesses(store, name as NodeId, number);
      else if (purpose === 'group') store.group(store.queue(name.slice(0, number)), name.slice(number));
      else if (purpose === 'slot') freeSlot(store, number);
      else if (purpose === 'review') review(store, store.queue(name));
      else if (purpose === 'assign') store.queue(name).needsAssigning = true;
      else if (purpose === 'added') forgetAdded(context, number);
      else forgetSent(context, name);
    });
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    during(context, (store) => loseProcesses(store, node, epoch));
  }
}

function during<T>(context: RowContext, call: (store: TaskStore) => T): T {
  return TaskStore.during(context, (store) => {
    const result = call(store);
    assignAll(store);
    return result;
  });
}

function route(store: TaskStore, command: TaskCommand, node: NodeId): Answer {
  switch (command.kind) {
    case 'tasks.add':
      return add(store, command, node);
    case 'tasks.take':
      return take(store, command, node);
    case 'tasks.exchange':
      return exchange(store, command, node);
    case 'tasks.leave':
      return leave(store, command, node);
    case 'tasks.answer':
    case 'tasks.cancel':
    case 'tasks.retry':
      return manage(store, command, node);
    case 'tasks.hasten':
      return hasten(store, command);
    case 'tasks.pause':
      return pause(store, command, node);
    case 'tasks.limit':
      return setLimits(store, command, node);
    case 'tasks.delete':
      return deleteOne(store, command);
    case 'tasks.deleteEnded':
      return deleteEnded(store, command);
    default:
      return applyAsHolder(store, store.find(command.queue, command.key), command, node);
  }
}

function expireTask(store: TaskStore, number: number): void {
  const task = store.task(number);
  if (task === undefined) return;
  if (task.holder !== undefined) {
    endLease(store, task, task.holder);
    return;
  }
  task.dueAt = undefined; // The machine has removed the deadline.
  if (task.state === 'waiting') requeue(store, task);
  else giveUp(store, task, { code: 'abandoned' });
}
