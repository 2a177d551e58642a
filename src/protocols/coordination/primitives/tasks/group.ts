/**
 * A group of tasks: what it uses of its limits, and its *nominee*, the task that workers may take next.
 *
 * Its ready tasks wait in `backlog`. While its limits allow another start, it lists the first of them in `ready`, at the
 * group's turn, and each start moves that turn to the back. So a take reads one row, however many groups are held back.
 * A group has a row only while it has open tasks or limits of its own, or its rate has not recovered.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext, RowDeadline } from '../../../store/declare.ts';
import { type Payer, table } from '../../../store/declare.ts';
import type { Queue } from './queue.ts';
import { deadlineKey } from './queue.ts';
import { isOpen, rankOf, type Task } from './task.ts';
import type { GroupLimits, TaskGroupStatus } from './tasks.ts';

/** A row of `ready`. */
export type Nominee = readonly [number: number, rank: number, turn: number, criteria: Uint8Array | undefined];
type Counts = [waiting: number, ready: number, running: number];
type HeldBack = Exclude<TaskGroupStatus['heldBack'], 'paused'>;

type GroupRow = readonly [
  counts: Counts,
  own: GroupLimits | undefined,
  heldBack: HeldBack,
  payer: NodeId,
  turn: number,
  /** The open task that began last. */
  current: number | undefined,
  /** A token bucket: how many tokens were missing at `usedAt`. */
  used: number,
  usedAt: number,
  nominee: Nominee | undefined,
  dueAt: number | undefined,
];

export const groups = table<[queue: string, group: string], GroupRow>('tasks.group');
const backlog = table<[queue: string, group: string, rank: number, turn: number], number>('tasks.group-line');

const phases = { waiting: 0, ready: 1, running: 2 } as const;

/** Returns where a task counts in its group, if anywhere. */
function phaseOf(task: Task): 0 | 1 | 2 | undefined {
  if (task.version === 0 || task.group === undefined || !isOpen(task)) return undefined;
  if (task.holder !== undefined) return phases.running;
  return task.state === 'ready' ? phases.ready : phases.waiting;
}

export class Group {
  readonly queue: Queue;
  readonly name: string;
  readonly payer: Payer;
  nominee: Nominee | undefined;
  readonly #context: RowContext;
  readonly #counts: Counts;
  #own: GroupLimits | undefined;
  #turn: number;
  #current: number | undefined;
  #used: number;
  #usedAt: number;
  #dueAt: number | undefined;

  /** `node` pays for the row if the group is new. */
  constructor(context: RowContext, queue: Queue, name: string, node: NodeId) {
    const row = context.rows.get(groups, [queue.name, name]);
    this.queue = queue;
    this.name = name;
    this.#context = context;
    this.#counts = row?.[0] ?? [0, 0, 0];
    this.#own = row?.[1];
    this.payer = { node: row?.[3] ?? node, name: queue.name };
    this.#turn = row?.[4] ?? context.nextToken();
    this.#current = row?.[5];
    this.#used = row?.[6] ?? 0;
    this.#usedAt = row?.[7] ?? 0;
    this.nominee = row?.[8];
    this.#dueAt = row?.[9];
  }

  setLimits(own: GroupLimits | undefined): void {
    this.#own = own;
  }

  get concurrency(): number {
    return this.#own?.concurrency ?? this.queue.config.limits?.concurrency ?? Number.POSITIVE_INFINITY;
  }

  /** Tokens per second. */
  get #rate(): number {
    return this.#own?.requestsPerSecond ?? this.queue.config.limits?.requestsPerSecond ?? Number.POSITIVE_INFINITY;
  }

  /** Follows the change of one of its tasks. */
  follow(before: Task, task: Task): void {
    const { rows, time } = this.#context;
    const [from, to] = [phaseOf(before), phaseOf(task)];
    const backlogKey = ({ queue, priority, turn }: Task): [string, string, number, number] => [
      queue,
      this.name,
      rankOf(priority),
      turn,
    ];
    if (from !== undefined) this.#counts[from] -= 1;
    if (to !== undefined) this.#counts[to] += 1;
    if (from === phases.ready) rows.delete(backlog, backlogKey(before));
    if (to === phases.ready) rows.put(backlog, backlogKey(task), task.number, { node: task.addedBy, name: task.queue });
    if (to === phases.running && before.token !== task.token) this.#current = task.number;
    else if (to === phases.running) this.#current ??= task.number;
    if (to === undefined && this.#current === task.number) this.#current = undefined;
    if (to !== phases.running || before.token === task.token) return;
    this.#turn = task.token;
    if (this.#rate === Number.POSITIVE_INFINITY) return;
    this.#used = Math.max(0, this.#used - ((time - this.#usedAt) * this.#rate) / 1_000) + 1;
    this.#usedAt = time;
  }

  /** Takes or frees the slot of a worker that has no task any more. */
  occupy(slots: 1 | -1): void {
    this.#counts[phases.running] += slots;
  }

  /** Returns whether the former holder of a task may go on with it. That is no new start, so the rate has no say. */
  readmits(task: Task): boolean {
    const { concurrency } = this;
    return this.#counts[phases.running] < concurrency && (concurrency > 1 || this.#current === task.number);
  }

  /** Decides on its nominee, and stores the row. The caller keeps `ready` in step. */
  settle(taskOf: (number: number) => Task): void {
    const { rows, time } = this.#context;
    const { queue, name, payer } = this;
    const next = this.#next(taskOf);
    const heldBack = typeof next === 'string' ? next : undefined;
    this.nominee = typeof next === 'object' ? [next.number, rankOf(next.priority), this.#turn, next.for] : undefined;
    const isIdle = this.#own === undefined && this.#counts.every((count) => count === 0);
    const fullAt = this.#timeWith(0);
    if (isIdle && fullAt <= time) {
      this.#wakeAt(undefined);
      rows.delete(groups, [queue.name, name]);
      return;
    }
    this.#wakeAt(isIdle ? fullAt : heldBack === 'rate' ? this.#startsAt : undefined);
    const bucket = [this.#used, this.#usedAt] as const;
    const state = [this.#turn, this.#current, ...bucket, this.nominee, this.#dueAt] as const;
    rows.put(groups, [queue.name, name], [this.#counts, this.#own, heldBack, payer.node, ...state], payer);
  }

  /** Returns the task that may begin now, or why none may. */
  #next(taskOf: (number: number) => Task): Task | HeldBack {
    const { concurrency } = this;
    if (this.#counts[phases.ready] === 0) return undefined;
    if (this.#counts[phases.running] >= concurrency) return 'concurrency';
    const current = concurrency === 1 && this.#current !== undefined ? taskOf(this.#current) : undefined;
    if (current !== undefined && current.state !== 'ready') return 'order';
    if (this.#startsAt > this.#context.time) return 'rate';
    return current ?? taskOf(this.#context.rows.first(backlog, [this.queue.name, this.name])?.[1] as number);
  }

  get #startsAt(): number {
    const burst = this.#own?.burst ?? this.queue.config.limits?.burst ?? Math.max(1, this.#rate / 10);
    return this.#timeWith(burst - 1);
  }

  /** Returns the time from which at most this many tokens are missing. */
  #timeWith(missing: number): number {
    if (this.#rate === Number.POSITIVE_INFINITY || this.#used <= missing) return 0;
    const ms = Math.ceil(((this.#used - missing) * 1_000) / this.#rate);
    return Math.min(this.#usedAt + ms, Number.MAX_SAFE_INTEGER);
  }

  #wakeAt(at: number | undefined): void {
    if (at === this.#dueAt) return;
    const key = deadlineKey('group', this.queue.name.length, this.queue.name + this.name);
    const deadline = (time: number): RowDeadline => ({ at: time, key, kind: 'timer' });
    if (this.#dueAt !== undefined) this.#context.unschedule(deadline(this.#dueAt));
    if (at !== undefined) this.#context.schedule(deadline(at), this.payer);
    this.#dueAt = at;
  }
}
