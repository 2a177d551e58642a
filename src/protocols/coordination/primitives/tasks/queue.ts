/**
 * The row of a queue: how many tasks each of its lists has, and when the oldest of each is due.
 *
 * A list is in the order of the last change, and all its tasks stay equally long. So one deadline serves the whole list,
 * and a new retention applies at once to millions of tasks.
 */
import type { Attribution } from '../../../../base/access/attribution.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext, RowDeadline } from '../../../store/declare.ts';
import { type Payer, table } from '../../../store/declare.ts';
import { defaultKeepDoneMs, defaultKeepFailedMs, type Keep, keepOpenMs } from './commands.ts';
import { isReadyList, lists } from './task.ts';
import type { GroupLimits } from './tasks.ts';

/** Even when space is short, an ended task stays this long, so that whoever waits for its result can read it. */
const graceMs = 60_000;

/**
 * The deadline of a list, by the time when its oldest task changed. That task may have left since, so the deadline may
 * find nothing to do. `isGrace`: the deadline is only the end of `graceMs`.
 */
type Sweep = readonly [changedAt: number, isGrace: boolean];

/** How far new limits have got: the stage of `review` in `limits.ts`, and the last version or group in it. */
export type Review = readonly [stage: number, after: number | string | undefined];

/** What most queues lack. */
export interface QueueConfig {
  readonly isPaused?: true | undefined;
  /** Who has paused the queue, why, and at which date. */
  readonly pause?: (Attribution & { readonly since: number }) | undefined;
  /** The time before it does not count towards abandoning a task. */
  readonly resumedAt?: number | undefined;
  readonly limits?: GroupLimits | undefined;
  readonly review?: Review | undefined;
  /** Set while the review gives the tasks without a group to the group ''. No task may begin meanwhile. */
  readonly isAdopting?: true | undefined;
  /** The turn of the tasks without a group, among the groups. */
  readonly turn?: number | undefined;
}

type QueueRow = readonly [
  counts: number[],
  sweeps: (Sweep | undefined)[],
  waiters: number,
  nextPosition: number,
  payer: NodeId,
  keepDoneMs: number | undefined,
  keepFailedMs: number | undefined,
  config?: QueueConfig,
];

/** A queue has a row while it has tasks, waiting workers or limits, or is paused. */
export const queues = table<[name: string], QueueRow>('tasks.queue');

export const allLists: readonly number[] = Object.values(lists);
/** The lists whose tasks may be removed. */
export const endedLists: readonly number[] = [lists.done, lists.failed, lists.cancelled];

const defaultConfig: QueueConfig = {};

export class Queue {
  readonly name: string;
  readonly payer: Payer;
  /** Whether this call may have let tasks begin, other than by `requeue`. */
  needsAssigning = false;
  readonly #context: RowContext;
  readonly #counts: number[];
  readonly #sweeps: (Sweep | undefined)[];
  readonly #isStored: boolean;
  #keep: Keep;
  #config: QueueConfig | undefined;
  #waiters: number;
  #nextPosition: number;
  #hasChanged = false;

  /** `node` pays for the row if the queue is new. */
  constructor(context: RowContext, name: string, node: NodeId) {
    const row = context.rows.get(queues, [name]);
    this.name = name;
    this.#context = context;
    this.#isStored = row !== undefined;
    this.#counts = row?.[0] ?? allLists.map(() => 0);
    this.#sweeps = row?.[1] ?? [];
    this.#waiters = row?.[2] ?? 0;
    this.#nextPosition = row?.[3] ?? 0;
    this.payer = { node: row?.[4] ?? node, name };
    this.#keep = { doneMs: row?.[5], failedMs: row?.[6] };
    this.#config = row?.[7];
  }

  get config(): QueueConfig {
    return this.#config ?? defaultConfig;
  }

  configure(changes: QueueConfig): void {
    const entries = Object.entries({ ...this.#config, ...changes }).filter(([, value]) => value !== undefined);
    this.#config = entries.length === 0 ? undefined : Object.fromEntries(entries);
    this.#hasChanged = true;
  }

  setPaused(isPaused: boolean): void {
    const ready = allLists.filter(isReadyList);
    for (const list of ready) this.cancelSweep(list);
    const { time } = this.#context;
    this.configure(isPaused ? { isPaused } : { isPaused: undefined, resumedAt: time });
    for (const list of ready) if (this.count(list) > 0) this.sweepFor(list, time);
  }

  get hasWaiters(): boolean {
    return this.#waiters > 0;
  }

  count(list: number): number {
    return this.#counts[list] as number;
  }

  /** Returns when a task that entered this list at `changedAt` must leave it. `isShort`: space is needed. */
  dueAt(list: number, changedAt: number, isShort = false): number {
    const { isPaused, resumedAt = 0 } = this.config;
    if (isReadyList(list) && !isPaused) return Math.max(changedAt, resumedAt) + keepOpenMs;
    if (!endedLists.includes(list)) return Number.POSITIVE_INFINITY;
    const usualMs = list === lists.failed ? defaultKeepFailedMs : defaultKeepDoneMs;
    return changedAt + (this.#chosenMs(list) ?? (isShort ? graceMs : usualMs));
  }

  #chosenMs(list: number): number | undefined {
    return list === lists.failed ? this.#keep.failedMs : this.#keep.doneMs;
  }

  /** Counts a task that enters a list. */
  enter(list: number, changedAt: number): void {
    this.#counts[list] = this.count(list) + 1;
    this.#hasChanged = true;
    this.sweepFor(list, changedAt);
  }

  leave(list: number): void {
    this.#counts[list] = this.count(list) - 1;
    this.#hasChanged = true;
    // The ready list of a busy queue is empty again and again, and its deadline is a month away.
    if (this.count(list) === 0 && !isReadyList(list)) this.cancelSweep(list);
  }

  /** Counts a waiting worker, and returns its position in the wait list. */
  addWaiter(): number {
    this.#waiters += 1;
    this.#hasChanged = true;
    return this.#nextPosition++;
  }

  removeWaiter(): void {
    this.#waiters -= 1;
    this.#hasChanged = true;
  }

  /** Sets the retentions that are given, also for the tasks that have ended already. */
  keep({ doneMs = this.#keep.doneMs, failedMs = this.#keep.failedMs }: Keep, oldestAt: (list: number) => number): void {
    if (doneMs === this.#keep.doneMs && failedMs === this.#keep.failedMs) return;
    const ended = endedLists.filter((list) => this.count(list) > 0);
    for (const list of ended) this.cancelSweep(list);
    this.#keep = { doneMs, failedMs };
    this.#hasChanged = true;
    for (const list of ended) this.sweepFor(list, oldestAt(list));
  }

  /** Makes sure that the list is swept in time for a task that changed then. */
  sweepFor(list: number, changedAt: number): void {
    if (changedAt >= (this.#sweeps[list]?.[0] ?? Number.POSITIVE_INFINITY)) return;
    const [earliest, latest] = [this.dueAt(list, changedAt, true), this.dueAt(list, changedAt)];
    if (latest === Number.POSITIVE_INFINITY) return;
    this.cancelSweep(list);
    const sweep = [changedAt, earliest < latest && earliest > this.#context.time] as const;
    this.#sweeps[list] = sweep;
    this.#hasChanged = true;
    this.#context.schedule(this.#deadline(list, sweep), this.payer);
  }

  cancelSweep(list: number): void {
    const sweep = this.#sweeps[list];
    if (sweep === undefined) return;
    this.#context.unschedule(this.#deadline(list, sweep));
    this.#sweeps[list] = undefined;
    this.#hasChanged = true;
  }

  #deadline(list: number, [changedAt, isGrace]: Sweep): RowDeadline {
    const isSpare = !isReadyList(list) && this.#chosenMs(list) === undefined && !isGrace;
    const key = deadlineKey('sweep', list, this.name);
    return { at: this.dueAt(list, changedAt, isGrace), key, kind: isSpare ? 'spare' : 'retention' };
  }

  save(): void {
    if (!this.#hasChanged) return;
    const { rows } = this.#context;
    const { isPaused, limits, review } = this.config;
    if (this.#waiters === 0 && !(isPaused || limits || review) && this.#counts.every((count) => count === 0)) {
      for (const list of allLists) this.cancelSweep(list);
      if (this.#isStored) rows.delete(queues, [this.name]);
      return;
    }
    const { doneMs, failedMs } = this.#keep;
    const row = [
      this.#counts,
      this.#sweeps,
      this.#waiters,
      this.#nextPosition,
      this.payer.node,
      doneMs,
      failedMs,
    ] as const;
    rows.put(queues, [this.name], this.#config === undefined ? row : [...row, this.#config], this.payer);
  }
}

/**
 * What a deadline is for. A task's own deadline has only the task's number as its key.
 * - `sweep`: the oldest task of the list `number` of the queue `name` is due.
 * - `waiter`: the worker at the position `number` in the wait list of the queue `name` stops waiting.
 * - `spread`: the tasks that depend on the task `number` have not all followed it yet.
 * - `lost`: the processes of the node `name` up to the epoch `number` still have workers.
 * - `sent`: no outbox repeats its commands any more. `name` is a node id, a space and a queue.
 * - `added`: nobody resends the addition with the id `number` any more.
 * - `group`: the rate of a group allows more. `name` is a queue, whose length is `number`, and the group.
 * - `slot`: the lease of the cancelled task with the token `number` would have ended.
 * - `review`: the queue `name` has new limits, which not all of its tasks and groups have met yet.
 * - `assign`: the queue `name` has more tasks for its waiting workers.
 */
type Purpose = 'sweep' | 'waiter' | 'spread' | 'lost' | 'sent' | 'added' | 'group' | 'slot' | 'review' | 'assign';

export const deadlineKey = (purpose: Purpose, number: number, name = ''): string => `${purpose} ${number} ${name}`;

export function deadlineIn(key: string): { readonly purpose: Purpose; readonly number: number; readonly name: string } {
  const [purpose = '', number = ''] = key.split(' ', 2);
  return { purpose: purpose as Purpose, number: Number(number), name: key.slice(purpose.length + number.length + 2) };
}
