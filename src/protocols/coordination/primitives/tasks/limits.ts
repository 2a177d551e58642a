/** Pauses a queue, and sets the limits of its groups. `group.ts` enforces them. */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowDeadline } from '../../../store/declare.ts';
import { type Answer, done, onSession, table } from '../../../store/declare.ts';
import { primitiveRules } from '../rules.ts';
import { type CommandOf, queuePausesTopic } from './commands.ts';
import { groups } from './group.ts';
import type { Queue, Review } from './queue.ts';
import { deadlineKey } from './queue.ts';
import { wake } from './scheduler.ts';
import type { TaskStore } from './store.ts';
import { listed, lists, type Task } from './task.ts';
import type { GroupLimits } from './tasks.ts';
import { roles, workers } from './workers.ts';

/** Under the rule `queuePauses`, a change is answered with true. */
export function pause(store: TaskStore, { queue: name, paused, by, reason }: CommandOf<'pause'>, node: NodeId): Answer {
  const { context } = store;
  const queue = store.queue(name, node);
  if (paused === (queue.config.isPaused ?? false)) return done();
  queue.setPaused(paused);
  if (!paused) wake(store, queue);
  if (!context.follows(primitiveRules.queuePauses)) return done();
  queue.configure({ pause: paused ? { by, reason, since: context.date } : undefined });
  context.emit(queuePausesTopic, true);
  return done(true);
}

const names = ['concurrency', 'requestsPerSecond', 'burst'] as const;

/** The lists whose tasks must join the group '' when a queue gets limits. Other tasks join it at their next change. */
const adopted = [lists.running, lists.asking, lists.ready, lists.plain];

export function setLimits(
  store: TaskStore,
  { queue: name, group, limits: given }: CommandOf<'limit'>,
  node: NodeId,
): Answer {
  const queue = store.queue(name, node);
  const entries = names.filter((one) => given[one] !== undefined).map((one) => [one, given[one]]);
  const limits: GroupLimits | undefined = entries.length === 0 ? undefined : Object.fromEntries(entries);
  const { limits: before, review: pending, isAdopting } = queue.config;
  if (group !== undefined) store.group(queue, group, node).setLimits(limits);
  else if (names.some((one) => limits?.[one] !== before?.[one])) {
    const adopts = limits !== undefined && (before === undefined || isAdopting);
    queue.configure({ limits, review: [adopts ? 0 : adopted.length, undefined], isAdopting: adopts || undefined });
    // A pending review has a deadline, and starts again then.
    if (pending === undefined) review(store, queue);
  }
  return done();
}

/** Applies new limits to some more tasks and groups, and continues at a deadline. */
export function review(store: TaskStore, queue: Queue): void {
  const { context } = store;
  let at = queue.config.review;
  while (at !== undefined && store.steps > 0) at = reviewNext(store, queue, at);
  const isAdopting = at !== undefined && at[0] < adopted.length;
  queue.configure({ review: at, isAdopting: isAdopting || undefined });
  if (at === undefined) wake(store, queue);
  else context.schedule({ at: context.time, key: deadlineKey('review', 0, queue.name), kind: 'timer' }, queue.payer);
}

function reviewNext(store: TaskStore, queue: Queue, [stage, after]: Review): Review | undefined {
  const { rows } = store;
  const { name } = queue;
  const list = adopted[stage];
  store.steps -= 1;
  if (list === undefined) {
    const group = rows.first(groups, [name], {
      after: after === undefined ? undefined : [name, String(after)],
    })?.[0][1];
    if (group === undefined) return undefined;
    store.group(queue, group);
    return [stage, group];
  }
  const found = rows.first(listed, [name, list], { after: [name, list, Number(after ?? 0)] });
  if (found === undefined) return [stage + 1, undefined];
  const task = store.task(found[1]) as Task;
  if (task.group === undefined) store.update(task, { group: '' });
  return [stage, found[0][2]];
}

type Slot = readonly [node: NodeId, epoch: number, queue: string, worker: string, group: string, until: number];

/** The slots of the workers whose tasks were cancelled, by the token of the task. */
const slots = table<[token: number], Slot>('tasks.slot');

const endOf = (token: number, at: number): RowDeadline => ({ at, key: deadlineKey('slot', token), kind: 'timer' });

/** A worker goes on until it hears that its task is cancelled. So it counts until it leaves, dies, or its lease ends. */
export function keepSlot(store: TaskStore, { queue, group: name, holder, token, dueAt }: Task): void {
  if (name === undefined || holder === undefined || dueAt === undefined) return;
  const group = store.group(store.queue(queue), name);
  if (group.concurrency === Number.POSITIVE_INFINITY) return;
  const { node, epoch, id } = holder;
  const payer = { node, name: queue };
  group.occupy(1);
  const until = dueAt === onSession ? store.context.time + holder.leaseMs : dueAt;
  store.rows.put(slots, [token], [node, epoch, queue, id, name, until], payer);
  store.rows.put(workers, [node, epoch, queue, roles.stops, id, token], true, payer);
  store.context.schedule(endOf(token, until), payer);
}

export function freeSlot(store: TaskStore, token: number): void {
  const slot = store.rows.get(slots, [token]);
  if (slot === undefined) return;
  const [node, epoch, queue, id, group, until] = slot;
  store.group(store.queue(queue, node), group).occupy(-1);
  store.rows.delete(slots, [token]);
  store.rows.delete(workers, [node, epoch, queue, roles.stops, id, token]);
  store.context.unschedule(endOf(token, until));
}
