/** How workers get tasks, and how they lose them. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done } from '../../machine/context.ts';
import type { CommandOf, Holder } from './commands.ts';
import { deadlineKey } from './deadlines.ts';
import { giveUp } from './dependencies.ts';
import type { Queue } from './queue.ts';
import { maxSteps, type TaskStore } from './store.ts';
import { criteriaKey, lists, ready, recordOf, type Task } from './task.ts';
import { confirmMs, hold, regain, requeue } from './transitions.ts';
import { epochsOf, findWaiter, heldBy, joinLine, leaveLine, roles, waiterAt, waitUntil, workers } from './workers.ts';

/** Default for `maxLosses`. A task that has lost this many workers is assumed to crash them. */
const usualLosses = 16;

export function take(store: TaskStore, command: CommandOf<'take'>, node: NodeId): Answer {
  const { id, agent, leaseMs, waitMs, epoch } = command;
  const { context, rows } = store;
  loseProcesses(store, node, epoch - 1);
  const holder = { node, id, leaseMs, epoch, knows: true, ...(agent !== undefined && { agent }) };
  const queue = store.queue(command.queue, node);
  const held =
    queue.count(lists.running) + queue.count(lists.asking) === 0 ? undefined : heldBy(rows, queue.name, holder);
  if (held !== undefined) {
    const task = store.task(held) as Task;
    store.change(task, { holder, dueAt: context.time + leaseMs });
    return done(recordOf(rows, task));
  }
  const task = taskFor(store, queue, ['', ...command.fits.map(criteriaKey)], holder);
  const waiter = findWaiter(rows, queue, holder);
  if (task !== undefined) {
    if (waiter !== undefined) leaveLine(context, queue, waiter);
    hold(store, task, holder, leaseMs);
    return done(recordOf(rows, task));
  }
  if (waiter !== undefined) waitUntil(context, queue, waiter, context.time + waitMs);
  else if (waitMs > 0) joinLine(context, queue, { ...holder, knows: false }, context.time + waitMs);
  return done();
}

/** Returns the first ready task among those with these criteria. */
function firstReady(store: TaskStore, queue: Queue, groups: readonly string[]): Task | undefined {
  const plain = store.oldest(queue, lists.plain);
  if (queue.count(lists.ready) === 0) return plain;
  const firsts = groups.map((group) => store.rows.first(ready, [queue.name, group])).filter((row) => row !== undefined);
  const [first] = firsts.sort(([a], [b]) => a[2] - b[2] || a[3] - b[3]);
  if (first === undefined) return plain;
  const [[, , rank, turn], number] = first;
  return plain === undefined || (rank || turn - plain.turn) < 0 ? store.task(number) : plain;
}

function taskFor(store: TaskStore, queue: Queue, groups: readonly string[], holder: Holder): Task | undefined {
  for (;;) {
    const task = firstReady(store, queue, groups);
    // Return a task to its former holder if that is another worker of this process. The process was only paused, and
    // that worker may be about to report its result.
    if (task === undefined || !isBeside(holder, task.former) || store.steps <= 0) return task;
    store.steps -= 1 + (groups.length >> 3);
    regain(store, task, { holder: { ...task.former, knows: false } }, confirmMs);
  }
}

const isBeside = ({ node, epoch, id }: Holder, other: Holder | undefined): other is Holder =>
  other?.node === node && other.epoch === epoch && other.id !== id;

export function leave(store: TaskStore, { queue: name, id }: CommandOf<'leave'>, node: NodeId): Answer {
  const queue = store.queue(name, node);
  for (const epoch of epochsOf(store.rows, node)) {
    const waiter = findWaiter(store.rows, queue, { node, epoch, id });
    if (waiter !== undefined) leaveLine(store.context, queue, waiter);
    const held = heldBy(store.rows, name, { node, epoch, id });
    if (held !== undefined) requeue(store, store.task(held) as Task);
  }
  return done();
}

export function endWait(store: TaskStore, queue: string, place: number): void {
  const waiter = waiterAt(store.rows, queue, place);
  if (waiter !== undefined) leaveLine(store.context, store.queue(queue), waiter);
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
  for (const [[, of, queue, role, , number]] of store.rows.range(workers, [node])) {
    if (of > epoch) break;
    if (found.push({ queue, role, number }) < maxSteps) continue;
    const key = deadlineKey('lost', epoch, node);
    store.context.schedule({ at: store.context.time, key, kind: 'timer' }, { node, name: queue });
    break;
  }
  if (found.length === 0) return;
  // Remove the waiting workers first, or the released tasks would be assigned to them.
  for (const { queue, role, number } of found) if (role === roles.waits) endWait(store, queue, number);
  const held = found.filter(({ role }) => role === roles.holds).map(({ number }) => store.task(number) as Task);
  for (const task of held.sort((a, b) => a.version - b.version)) lose(store, task, task.holder as Holder);
}

/** Takes a task from a holder whose process died or whose lease expired. */
function lose(store: TaskStore, task: Task, { knows }: Holder, former?: Holder): void {
  const losses = task.losses + Number(knows);
  if (losses < (task.maxLosses ?? usualLosses)) requeue(store, task, { losses, former });
  else giveUp(store, task, { code: 'workers-lost', losses }, { losses });
}
