/** One command for a busy worker: it finishes the tasks that have ended, and takes others for their slots. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, done, renewed } from '../../../store/declare.ts';
import type { CommandOf, Holder, TakenTask } from './commands.ts';
import { assignAll } from './scheduler.ts';
import type { TaskStore } from './store.ts';
import { holderFor, loseProcesses, taskFor } from './taking.ts';
import { criteriaKey, type Task, takenOf } from './task.ts';
import { applyAsHolder } from './task-commands.ts';
import { hold } from './transitions.ts';
import { addWaiter, findWaiter, removeWaiter, waitUntil } from './workers.ts';

type Exchange = CommandOf<'exchange'>;

/** No further task is taken once the answer has about this many bytes. */
const enoughBytes = 64 * 1024;
/** What a task needs in the answer at most, besides its key, input, note and group. */
const fixedBytes = 256;

export function exchange(store: TaskStore, command: Exchange, node: NodeId): Answer {
  const { queue, ended, id, agent, leaseMs, epoch, waitMs } = command;
  loseProcesses(store, node, epoch - 1);
  const losses: Value[] = [];
  for (const [number, token, result] of ended) {
    if (store.steps <= 0 && losses.length > 0) break;
    const found = store.task(number);
    const task = found?.queue === queue ? found : undefined;
    const answer = applyAsHolder(
      store,
      task,
      { kind: 'tasks.finish', queue, key: task?.key ?? '', token, result },
      node,
    );
    losses.push(answer.ok ? undefined : answer.data['reason']);
  }
  // The workers that wait come first for what these tasks held back.
  assignAll(store);
  const holder: Holder = { node, id, leaseMs, epoch, knows: true, ...(agent !== undefined && { agent }) };
  const count = command.count - (ended.length - losses.length);
  const taken = takeSome(store, command, holder, count);
  if (waitMs === undefined || count <= 0) return done([losses, taken]);
  const { context } = store;
  const home = store.queue(queue);
  const waiter = findWaiter(store.rows, home, holder);
  if (taken.length > 0) {
    if (waiter !== undefined) removeWaiter(context, home, waiter);
    return done([losses, taken]);
  }
  if (waiter === undefined) addWaiter(context, home, holder, context.time + waitMs);
  else waitUntil(context, home, { ...waiter, holder }, context.time + waitMs);
  return done([losses, taken, [context.time, context.nextToken()]]);
}

function takeSome(store: TaskStore, command: Exchange, holder: Holder, count: number): TakenTask[] {
  const { node, leaseMs } = holder;
  const { context, rows } = store;
  const queue = store.queue(command.queue, node);
  // A repeated command gets the same tasks, and no others.
  const held = store.holdings.heldBy(queue.name, holder).values();
  let number = held.next().value;
  const isRepeated = number !== undefined;
  const criteria = ['', ...command.fits.map(criteriaKey)];
  const taken: TakenTask[] = [];
  for (let bytes = 0; bytes < enoughBytes; number = held.next().value) {
    let task: Task | undefined;
    if (isRepeated) task = number === undefined ? undefined : store.task(number);
    else if (taken.length < count && (store.steps > 0 || taken.length === 0))
      task = taskFor(store, queue, criteria, holder);
    if (task === undefined) break;
    store.steps -= (criteria.length >> 2) + Number(task.group !== undefined);
    const dueAt = renewed(task.dueAt, context.time, leaseMs);
    if (isRepeated) store.update(task, { holder: holderFor(task, holder), dueAt });
    // One event wakes the watchers of the queue. Those who wait for one key wait for its end.
    else hold(store, task, holderFor(task, holder), leaseMs, {}, taken.length === 0);
    const one = takenOf(rows, task);
    bytes +=
      fixedBytes + 3 * (task.key.length + (task.group?.length ?? 0)) + one[2].length + (one[5]?.note?.length ?? 0);
    taken.push(one);
  }
  return taken;
}
