/** How workers get tasks, and how they lose them. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done, renewed } from '../../../store/declare.ts';
import { isPoison, isSuspect } from '../../../store/store.ts';
import { startOver } from './adding.ts';
import { type CommandOf, type Holder, maxExchanged } from './commands.ts';
import { giveUp } from './dependencies.ts';
import { freeSlot } from './limits.ts';
import type { Queue } from './queue.ts';
import { deadlineKey } from './queue.ts';
import { nextTask } from './scheduler.ts';
import { maxSteps, type TaskStore } from './store.ts';
import { criteriaKey, lists, recordOf, type Task } from './task.ts';
import { confirmMs, hold, regain, requeue } from './transitions.ts';
import { addWaiter, epochsOf, findWaiter, removeWaiter, roles, waiterAt, waitUntil, workers } from './workers.ts';

/** A suspect counts as begun only when its worker says so. */
export const holderFor = ({ losses, maxLosses }: Task, holder: Holder): Holder =>
  isSuspect(losses, maxLosses) ? { ...holder, knows: false } : holder;

export function take(store: TaskStore, command: CommandOf<'take'>, node: NodeId): Answer {
  const { id, agent, leaseMs, waitMs, epoch, full } = command;
  const { context, rows } = store;
  loseProcesses(store, node, epoch - 1);
  const holder = { node, id, leaseMs, epoch, knows: true, ...(agent !== undefined && { agent }) };
  const holderOf = (task: Task): Holder => (full ? holderFor(task, holder) : holder);
  const queue = store.queue(command.queue, node);
  const isAnyHeld = queue.count(lists.running) + queue.count(lists.asking) > 0;
  const held = isAnyHeld ? store.holdings.heldBy(queue.name, holder)[0] : undefined;
  if (held !== undefined) {
    const task = store.task(held) as Task;
    store.change(task, { holder: holderOf(task), dueAt: renewed(task.dueAt, context.time, leaseMs) });
    return done(recordOf(rows, task, full));
  }
  const task = taskFor(store, queue, ['', ...command.fits.map(criteriaKey)], holder);
  const waiter = findWaiter(rows, queue, holder);
  if (task !== undefined) {
    if (waiter !== undefined) removeWaiter(context, queue, waiter);
    hold(store, task, holderOf(task), leaseMs);
    return done(recordOf(rows, task, full));
  }
  if (waiter !== undefined) waitUntil(context, queue, waiter, context.time + waitMs);
  else if (waitMs > 0) addWaiter(context, queue, { ...holder, knows: false }, context.time + waitMs);
  return done();
}

export function taskFor(store: TaskStore, queue: Queue, criteria: readonly string[], holder: Holder): Task | undefined {
  for (;;) {
    const task = nextTask(store, queue, criteria);
    // Return a task to its former holder if that is another worker of this process. The process was only paused, and
    // that worker may be about to report its result.
    if (task === undefined || !isBeside(holder, task.former) || store.steps <= 0) return task;
    store.steps -= 1 + (criteria.length >> 3);
    regain(store, task, { holder: { ...task.former, knows: false } }, confirmMs);
  }
}

const isBeside = ({ node, epoch, id }: Holder, other: Holder | undefined): other is Holder =>
  other?.node === node && other.epoch === epoch && other.id !== id;

export function leave(store: TaskStore, { queue: name, id, token }: CommandOf<'leave'>, node: NodeId): Answer {
  const queue = store.queue(name, node);
  for (const epoch of epochsOf(store.rows, node)) {
    const waiter = findWaiter(store.rows, queue, { node, epoch, id });
    if (waiter !== undefined) removeWaiter(store.context, queue, waiter);
    for (const number of store.holdings.heldBy(name, { node, epoch, id })) {
      const task = store.task(number) as Task;
      if ((token ?? task.token) === task.token && !startOver(store, task)) requeue(store, task);
    }
    const stopping = [...store.rows.range(workers, [node, epoch, name, roles.stops, id]).take(maxExchanged)];
    for (const [key] of stopping) if ((token ?? key[5]) === key[5]) freeSlot(store, key[5]);
  }
  return done();
}

export function endWait(store: TaskStore, queue: string, position: number): void {
  const waiter = waiterAt(store.rows, queue, position);
  if (waiter !== undefined) removeWaiter(store.context, store.queue(queue), waiter);
}

export function endLease(store: TaskStore, task: Task, holder: Holder): void {
  // The process is unresponsive, so its other workers would not confirm a task either.
  for (const epoch of epochsOf(store.rows, holder.node)) {
    const others = store.rows.range(workers, [holder.node, epoch, task.queue, roles.waits]);
    for (const [key] of others.take(maxSteps)) endWait(store, task.queue, key[5]);
  }
  lose(store, task, holder, holder.knows ? holder : undefined);
}

/**
 * Removes the workers of the node's processes up to `epoch`. If they are many, a task may go to one that is still
 * waiting. That costs no attempt, and the task is released again with the rest.
 */
export function loseProcesses(store: TaskStore, node: NodeId, epoch: number): void {
  const found: { readonly queue: string; readonly role: number; readonly number: number }[] = [];
  for (const [[, of, queue, role, , number], held] of store.rows.range(workers, [node])) {
    if (of > epoch) break;
    for (const one of held === true ? [number] : held.slice(0, maxSteps - found.length))
      found.push({ queue, role, number: one });
    if (found.length < maxSteps) continue;
    const key = deadlineKey('lost', epoch, node);
    store.context.schedule({ at: store.context.time, key, kind: 'timer' }, { node, name: queue });
    break;
  }
  if (found.length === 0) return;
  // Remove the waiting workers first, or the released tasks would be assigned to them.
  for (const { queue, role, number } of found) if (role === roles.waits) endWait(store, queue, number);
  for (const { role, number } of found) if (role === roles.stops) freeSlot(store, number);
  const held = found.filter(({ role }) => role === roles.holds).map(({ number }) => store.task(number) as Task);
  for (const task of held.sort((a, b) => a.version - b.version)) lose(store, task, task.holder as Holder);
}

/** Takes a task from a holder whose process died or whose lease expired. */
export function lose(store: TaskStore, task: Task, { knows }: Holder, former?: Holder): void {
  if (startOver(store, task)) return;
  const losses = task.losses + Number(knows);
  if (!isPoison(losses, task.maxLosses)) requeue(store, task, { losses, former });
  else giveUp(store, task, { code: 'workers-lost', losses }, { losses });
}
