/** What the validators know of how queues move: the next task, the quiet ones among those that run, and what is usual. */

import * as v from 'valibot';
import type { RowReader } from '../../../store/declare.ts';
import { queues } from './queue.ts';
import { listed, lists, readTask, ready, type Task } from './task.ts';

/** A shorter silence of a running task is not stored, so most tasks pay nothing. Milliseconds. */
export const notedQuietMs = 10_000;

/** How many of a queue's running and done tasks are read. */
const [maxRunning, maxDone] = [100, 50];
/** A page ends when it has passed so many rows, or has so many queues. */
const [maxPageRows, maxPageQueues] = [512, 16];

const paceSchema = v.object({
  queue: v.string(),
  /** The tasks that wait only for a worker or for a limit. */
  backlog: v.number(),
  done: v.number(),
  failed: v.number(),
  /** A task that a worker could take now, and stays the same until one does. */
  next: v.optional(v.object({ key: v.string(), version: v.number() })),
  /** Whether a worker holds a task instead of taking the next, and whether one waits for a task. */
  isBusy: v.boolean(),
  hasWaiters: v.boolean(),
  /** The versions of the running tasks, which change with each word of their workers. The first is that of `quietest`. */
  running: v.array(v.number()),
  quietest: v.optional(v.string()),
  /** The longest silence of the latest tasks that are done. Unset if none is kept. */
  usualMs: v.optional(v.number()),
});
export type QueuePace = v.InferOutput<typeof paceSchema>;
export const pacesPage = v.object({ queues: v.array(paceSchema), next: v.optional(v.string()) });

/** Leaves out the queues in which no task is ready, running, done or failed. */
export function pacesAfter(rows: RowReader, after: string | undefined): v.InferOutput<typeof pacesPage> {
  const found: QueuePace[] = [];
  let passed = 0;
  for (const [[queue], row] of rows.range(queues, [], { after: after === undefined ? undefined : [after] })) {
    const [counts, waiters, isPaused] = [row[0], row[2], row[7]?.isPaused];
    const count = (list: number): number => counts[list] ?? 0;
    const backlog = count(lists.ready) + count(lists.plain) + count(lists.grouped);
    const first = (list: number, most: number, reverse = false): Task[] => {
      const numbers = count(list) === 0 ? [] : [...rows.range(listed, [queue, list], { reverse }).take(most)];
      passed += 2 * numbers.length;
      return numbers.map(([, number]) => readTask(rows, number) as Task);
    };
    if (backlog + count(lists.running) + count(lists.done) + count(lists.failed) > 0) {
      const running = first(lists.running, maxRunning);
      const done = running.length === 0 ? [] : [lists.done, lists.needed].flatMap((list) => first(list, maxDone, true));
      const next = isPaused
        ? undefined
        : (first(lists.ready, 1)[0] ?? first(lists.plain, 1)[0] ?? nominee(rows, queue));
      found.push({
        queue,
        backlog,
        done: count(lists.done) + count(lists.needed),
        failed: count(lists.failed),
        next: next && { key: next.key, version: next.version },
        isBusy:
          running.length > 0 ||
          first(lists.asking, next ? maxDone : 0, true).some(({ holder }) => holder !== undefined),
        hasWaiters: waiters > 0,
        running: running.map(({ version }) => version),
        quietest: running[0]?.key,
        usualMs: done.length === 0 ? undefined : Math.max(...done.map(({ quietMs = 0 }) => quietMs)),
      });
    }
    passed += 1;
    if (passed >= maxPageRows || found.length === maxPageQueues) return { queues: found, next: queue };
  }
  return { queues: found };
}

/** A group that its limits hold back has no nominee. */
function nominee(rows: RowReader, queue: string): Task | undefined {
  const number = rows.first(ready, [queue])?.[1];
  return number === undefined ? undefined : readTask(rows, number);
}
