/** Which task begins next: the highest priority, then the group whose turn it is, then that group's oldest task. */
import { readyOf } from './commands.ts';
import type { Queue } from './queue.ts';
import { deadlineKey } from './queue.ts';
import { maxSteps, type TaskStore } from './store.ts';
import { heads, lists, ready, shelfOf, type Task } from './task.ts';
import { assign } from './transitions.ts';
import { nextWaiter } from './workers.ts';

/** How many waiting workers one call gives a task. Each costs about twenty rows. */
const maxAssigned = 25;

interface Candidate {
  readonly number: number;
  readonly rank: number;
  readonly turn: number;
}

const earliest = (...all: readonly (Candidate | undefined)[]): Candidate | undefined =>
  all.filter((one) => one !== undefined).sort((a, b) => a.rank - b.rank || a.turn - b.turn)[0];

/** Returns the task that may begin next, among those with these criteria. */
export function nextTask(store: TaskStore, queue: Queue, criteria: readonly string[]): Task | undefined {
  const { isPaused, isAdopting, review } = queue.config;
  if (isPaused || isAdopting) return undefined;
  store.settleGroups();
  for (;;) {
    const task = firstReady(store, queue, criteria);
    if (task?.group === undefined || review === undefined) return task;
    // The nominee may date from before the new limits.
    const group = store.group(queue, task.group);
    store.settleGroups();
    if (group.nominee?.[0] === task.number) return task;
    store.steps -= 1 + (criteria.length >> 2);
    if (store.steps <= 0) return undefined;
  }
}

function firstReady(store: TaskStore, queue: Queue, criteria: readonly string[]): Task | undefined {
  const plain = store.oldest(queue, lists.plain);
  if (queue.count(lists.ready) + queue.count(lists.grouped) === 0) return plain;
  const firstsOf = (list: number): (Candidate | undefined)[] =>
    (queue.count(list) === 0 ? [] : criteria).map((key) => {
      const row = store.rows.first(ready, [queue.name, shelfOf(key, list === lists.grouped)]);
      return row && { number: row[1], rank: row[0][2], turn: row[0][3] };
    });
  const loose = earliest(plain && { number: plain.number, rank: 0, turn: plain.turn }, ...firstsOf(lists.ready));
  // The tasks without a group share one turn.
  const shared = loose && { ...loose, turn: Math.max(loose.turn, queue.config.turn ?? 0) };
  const first = earliest(shared, ...firstsOf(lists.grouped));
  return first && store.task(first.number);
}

/** Ends each call of the reducer: gives waiting workers the tasks that it let begin. */
export function assignAll(store: TaskStore): void {
  const { context } = store;
  let left = maxAssigned;
  for (const queue of store.queues) {
    while (queue.needsAssigning && queue.hasWaiters) {
      if (left-- <= 0) {
        context.schedule({ at: context.time, key: deadlineKey('assign', 0, queue.name), kind: 'timer' }, queue.payer);
        break;
      }
      const task = nextTask(store, queue, ['']);
      const waiter = task && nextWaiter(context, queue);
      if (task === undefined || waiter === undefined) break;
      assign(store, queue, waiter, task);
    }
  }
}

/** Wakes the workers of a queue in which no task could begin. Those with further criteria notice when they poll. */
export function wake(store: TaskStore, queue: Queue): void {
  queue.needsAssigning = true;
  if (!queue.hasWaiters) return;
  store.settleGroups();
  for (const [, criteria] of store.rows.range(heads, [queue.name]).take(maxSteps))
    store.context.emit(readyOf(queue.name), { for: criteria });
}
