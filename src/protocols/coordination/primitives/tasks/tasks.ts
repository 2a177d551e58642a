/** Tasks that outlive the process that works on them. */

import type { Attribution } from '../../../../base/access/attribution.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { TraceContext } from '../../../../base/reporting/telemetry.ts';
import type { Thrown } from '../../../../base/thrown.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { Criteria } from '../../../../crdt/registry/criteria.ts';
import type { ForSubject, InScope, OrderingOptions, ReadOptions } from '../../../store/options.ts';

export interface TaskQueues {
  /**
   * Returns the queue with this name. A new queue is empty. Names are 1 to 256 characters long.
   *
   * @example
   * const builds = mesh.coordination.tasks<{ commit: string }, string>('builds');
   * await builds.add({ input: { commit: 'a1b2c3' } });
   * await builds.work(async ({ input }) => build(input.commit), { concurrency: 4, signal });
   */
  tasks<Input = Value, Result = Value>(queue: string, options?: QueueOptions & InScope): Tasks<Input, Result>;
  /**
   * Returns up to 64 unanswered questions from all queues, oldest task first. Answer one with
   * `tasks(queue).answer(key, answer, { question: id })`. Rejects like any read.
   */
  openQuestions(options?: ReadOptions & InScope): Promise<readonly TaskQuestion[]>;
  /** Returns the queues that have tasks, waiting workers or limits, or are paused, by name. Rejects like any read. */
  queues(options?: ReadOptions & InScope): Promise<readonly TaskQueueStatus[]>;
}

/**
 * How long a queue keeps its ended tasks, in milliseconds; `Infinity` keeps them until you delete them. A time that you
 * choose is never cut short. When the store is nearly full, the defaults are, down to a minute.
 *
 * A handle sets the times for the whole queue whenever it adds or takes a task, also for tasks that have ended already.
 * A handle without them changes nothing. They hold until the queue has no tasks, waiting workers or limits.
 */
export interface QueueOptions {
  /** For done and cancelled tasks. A done task also stays while a task that depends on it may run. Default: a day. */
  readonly keepDoneMs?: number | undefined;
  /** For failed tasks, which can be retried for so long. Default: 30 days. */
  readonly keepFailedMs?: number | undefined;
  /**
   * The limits of each group of tasks, for the whole mesh. Tasks without a group are one group. The handle calls
   * `setLimits` with them before it first adds or takes a task. They hold until others are set; `{}` removes them.
   *
   * @example
   * const calls = mesh.coordination.tasks('llm', { perGroup: { concurrency: 2, requestsPerSecond: 1, burst: 10 } });
   * await calls.add({ group: tenant, input });
   */
  readonly perGroup?: GroupLimits | undefined;
}

/** What one group of tasks may use. `Infinity` lifts a limit that the queue has for its other groups. */
export interface GroupLimits {
  /**
   * How many of its tasks workers may hold at once. Default: no limit. With 1 they run strictly in order: a task that
   * has begun is not overtaken while it waits for its next attempt, for another worker or for an answer.
   *
   * @remarks
   * A cancelled task counts until its worker stops or its lease would have ended. `retry` and an expired lease free the
   * slot at once, even if the former worker is still busy.
   */
  readonly concurrency?: number | undefined;
  /** How many attempts may begin in a second, on average. One in a minute is `1 / 60`. */
  readonly requestsPerSecond?: number | undefined;
  /** How many attempts may begin at once after a quiet time. Default: a tenth of a second's, and at least 1. */
  readonly burst?: number | undefined;
}

export interface TaskGroupStatus {
  /** Undefined for the tasks without a group. */
  readonly group: string | undefined;
  /** The number of its tasks that wait for a time, for other tasks, or without a worker for an answer. */
  readonly waiting: number;
  /** The number of its tasks that wait for their turn. */
  readonly ready: number;
  /** The number of its tasks that workers hold, and of cancelled ones whose workers have not stopped yet. */
  readonly running: number;
  /** The limits in force: its own, and otherwise those of the queue. */
  readonly limits: GroupLimits;
  /** Why no worker gets its ready tasks. `order`: a task that has begun must end first. */
  readonly heldBack: 'paused' | 'concurrency' | 'order' | 'rate' | undefined;
}

export interface TaskQueueStatus {
  readonly queue: string;
  /** The number of tasks in each state. Ended tasks count until they are removed. */
  readonly tasks: Readonly<Record<TaskState, number>>;
  /** Set while the queue is paused. */
  readonly paused?: true;
  /** Set if the queue has limits for each group. */
  readonly perGroup?: GroupLimits;
}

/** A question of a task that waits for a human's answer. */
export interface TaskQuestion extends Pick<TaskInfo, 'key' | 'holder' | 'changedAt'> {
  readonly queue: string;
  readonly question: string;
  /** Pass it to `answer`. It never repeats. */
  readonly id?: string;
}

/**
 * The state of a task.
 *
 * - `waiting`: it waits for the tasks in `after`, for `notBefore`, or for its next attempt.
 * - `ready`: a worker takes it in its turn, unless the queue is paused or its group is at a limit.
 * - `running`: a worker holds it.
 * - `asking`: it waits for a human's answer to `question`.
 * - `done`, `failed`, `cancelled`: it has ended.
 *
 * A task fails when a task in its `after` fails, and waits again when that task is retried. A task that is `ready`, or
 * `asking` without a worker, fails after 30 days without activity. A ready task does not if it has a group, or if its
 * queue has limits or is paused.
 */
export type TaskState = 'waiting' | 'ready' | 'running' | 'asking' | 'done' | 'failed' | 'cancelled';

export interface NewTask<Input = Value> extends ForSubject {
  /** The input for the worker. At most 64 MiB, encoded. */
  readonly input: Input;
  /**
   * Identifies the task in its queue. Adding an existing key with the same input and group changes nothing, not even
   * the options. Another input or group is rejected. The key of a cancelled task starts a new task. Default: a unique
   * key.
   */
  readonly key?: string | undefined;
  /**
   * Replaces the task with this key, so that it runs with this input and these options, also if it has ended. If a
   * worker holds it, that attempt ends first, and its outcome is dropped. With `delayMs`, this debounces. It needs
   * `key`, and excludes `after`.
   *
   * @remarks
   * The new task goes to the end of the queue, and `result` and dependent tasks wait for it. To keep a fixed start
   * time, give the same `notBefore` each time. A done task cannot be replaced while an open task needs its result.
   */
  readonly replace?: boolean | undefined;
  /** A tenant, a model or a conversation: 1 to 256 characters. Groups take turns, and `perGroup` limits each. */
  readonly group?: string | undefined;
  /** Tasks with higher priority are taken first; then groups take turns, oldest task first. An integer, default 0. */
  readonly priority?: number | undefined;
  /**
   * Keys of up to 64 tasks that must be done first. Each must be in the queue, or earlier in the same call. Their
   * results stay until this task is done, cancelled or removed, so its worker can read them with `result`.
   */
  readonly after?: readonly string[] | undefined;
  /**
   * The earliest time at which a worker may take it: a date, or milliseconds since 1970. At most a year from now. A
   * number that falls in 1970 is refused, because it was probably meant as a delay or is in seconds.
   */
  readonly notBefore?: Date | number | undefined;
  /** Instead of `notBefore`: how long the task waits, in milliseconds on the validators' clock. At most a year. */
  readonly delayMs?: number | undefined;
  /**
   * Only agents that meet these criteria, as in `registry.query`, can take the task. While it is the first of its
   * group, the group waits for such an agent.
   */
  readonly for?: Criteria | undefined;
  /** Maximum number of attempts, including the first: 1 to 1,000. Default 5. */
  readonly attempts?: number | undefined;
  /**
   * The task fails once this many workers have died or hung while holding it: 1 to 1,000,000. Default 16. From its
   * second loss on, it is gradually separated from other such tasks, so that only the task that causes crashes fails.
   */
  readonly maxLosses?: number | undefined;
  /** The delay after the first failure, in milliseconds. It doubles with each failure, up to an hour. Default 1,000. */
  readonly backoffMs?: number | undefined;
}

/** A task as any node can read it. Times are milliseconds since 1970. */
export interface TaskInfo<Input = Value, Result = Value> {
  readonly key: string;
  readonly state: TaskState;
  readonly input: Input;
  readonly priority: number;
  readonly group?: string;
  /** Set if the task was replaced while a worker held it. It starts again when that attempt ends. */
  readonly replaced?: true;
  /** The dependencies that are not done yet. */
  readonly after: readonly string[];
  readonly notBefore: number | undefined;
  readonly for: Criteria | undefined;
  /** The number of failed attempts. */
  readonly failures: number;
  /** The reason for the last failure, for a delay by a rate limit, or for a cancellation caused by a dependency. */
  readonly error: string | undefined;
  /** What the worker threw, if `error` is its message: name, code, own fields and causes. */
  readonly failure?: Thrown;
  /** The last note that its worker saved with `progress`. */
  readonly note: Value;
  /** The question that waits for a human's answer. */
  readonly question: string | undefined;
  /** The identity of `question`, for `answer`. It never repeats. */
  readonly questionId?: string;
  /** Set when the task is done. */
  readonly result: Result | undefined;
  /**
   * The encoded size of a large input and result that were left out: by `list({ largeValues: false })`, or by `list` or
   * `watch` because they cannot be decoded.
   */
  readonly omittedBytes?: number;
  /** The worker that holds the task. */
  readonly holder: { readonly node: NodeId; readonly agent: AgentId | undefined } | undefined;
  readonly addedBy: NodeId;
  readonly addedAt: number;
  readonly changedAt: number;
}

export interface TakeOptions {
  /** The agent on this node that does the work. Required to take tasks that have criteria. */
  readonly as?: AgentId | undefined;
  /**
   * How long an unresponsive process keeps a task, in milliseconds: 100 to 3,600,000. Default 10,000. The lease is
   * renewed automatically.
   */
  readonly leaseMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface WorkerOptions extends TakeOptions {
  /**
   * Maximum number of tasks in progress at once. A task whose `signal` has aborted counts until its work ends, for at
   * most 5 s more. Default 1.
   */
  readonly concurrency?: number | undefined;
}

/** A task that this process holds. Only the first call of `finish`, `fail` or `giveBack` has an effect. */
export interface Task<Input = Value, Result = Value> extends AsyncDisposable {
  readonly key: string;
  readonly input: Input;
  readonly group?: string | undefined;
  /** The last note that the previous worker saved with `progress`. Continue from there. */
  readonly note: Value;
  /** The number of earlier attempts that failed. */
  readonly failures: number;
  /** The authenticated node that added the task. */
  readonly addedBy: NodeId;
  /** The fencing token, higher than that of every previous worker. Send it with every write that the task makes. */
  readonly token: number;
  /**
   * The trace context of the task: `mesh.call(agent, message, { trace: task.trace })`. Calls in the handler of `work`
   * use it automatically. Undefined if the task is not traced.
   */
  readonly trace: TraceContext | undefined;
  /** Aborts with `GRANT_LOST` when this worker loses the task, because the lease expired or the task was cancelled. */
  readonly signal: AbortSignal;
  /**
   * Saves a progress note, for people and for the next worker if this one dies. At most 4 KiB, encoded. Rejects with
   * `GRANT_LOST`, `LIMIT_EXCEEDED`, or the errors of any command. Need not be awaited.
   */
  progress(note: Value): Promise<void>;
  /**
   * Completes the task with a result, or with the value of a promise. If the promise rejects, the attempt fails. A
   * result above 64 MiB, encoded, fails the task and rejects with `PAYLOAD_TOO_LARGE`. If even the store's reserve has
   * no room for it, the attempt fails, and this rejects with `LIMIT_EXCEEDED`. Rejects with `GRANT_LOST` if another
   * worker has the task, or with the errors of any command. Need not be awaited.
   *
   * While the promise is pending, `fail` and `giveBack` still end the task. The promise's value is then ignored.
   */
  finish(result?: Result | PromiseLike<Result>): Promise<void>;
  /**
   * Reports that this attempt failed. The task is retried after a delay, unless this was its last attempt, `retry` is
   * false, or the error is a `NonRetryableError`. A `RATE_LIMITED` error does not count as an attempt: the task is
   * retried when the limit allows it. Nor does an error which says that this mesh stops or has no quorum.
   */
  fail(error: unknown, options?: { readonly retry?: boolean }): Promise<void>;
  /**
   * Returns the task to the queue for another worker. This does not count as a failure.
   *
   * Pass `lost: true` if another process did the work, and has died or hangs. That
   * counts towards `maxLosses`, so that a task which kills its workers fails in the end.
   */
  giveBack(note?: Value, options?: { readonly lost?: boolean }): Promise<void>;
  /**
   * Asks a human a question, and waits for the answer (`tasks.answer`, or `quorate tasks answer`). Each call is a new
   * question, of at most 1,000 characters. `signal` ends the wait, but the question stays open until another one
   * replaces it, and asking it again continues the wait.
   *
   * A worker that takes the task over gets the answers since the last note, in order, if it asks the same questions.
   * At most 1,000 are stored. After a failed attempt or `retry`, people are asked again.
   */
  askHuman(question: string, options?: { readonly signal?: AbortSignal | undefined }): Promise<Value>;
}

/**
 * A queue of tasks. One worker at a time holds a task, under a lease that its process renews. If that process dies,
 * another worker takes the task, so work can start more than once. Use `Task.token` to reject late writes.
 *
 * @remarks
 * A worker whose lease has expired can still report its result, until another worker takes the task. A process that
 * dies while it waits for a task can delay that task by 2 s.
 */
export interface Tasks<Input = Value, Result = Value> {
  readonly name: string;
  /**
   * Adds one or more tasks, and resolves with their keys. It is safe to repeat with the same keys. Large lists are
   * added in batches of up to 48 KiB, so the first tasks may have been added even after an error.
   *
   * Throws `INVALID_ARGUMENT`, `ALREADY_EXISTS` (the key exists with another input), `NOT_FOUND` (a task in `after` is
   * unknown or cancelled), `LIMIT_EXCEEDED` (the store is full), `PAYLOAD_TOO_LARGE`, and the errors of any command.
   *
   * @example
   * await pages.add(urls.map((url) => ({ key: url, input: { url } })));
   * await pages.add({ key: 'index', input: { url: '/' }, after: urls });
   */
  add(task: NewTask<Input>, options?: OrderingOptions): Promise<string>;
  add(tasks: readonly NewTask<Input>[], options?: OrderingOptions): Promise<string[]>;
  /**
   * Calls `handler` for each task, up to `concurrency` at a time. The return value becomes the task's result. An error
   * fails that attempt and does not affect other tasks. Resolves when `signal` has aborted or the mesh stops, and the
   * running tasks have ended.
   *
   * @remarks
   * Tasks that the worker has already received still begin after the abort. A result that cannot be encoded fails its
   * task without a retry. A higher `concurrency` makes each task cheaper, because results are reported in batches.
   */
  work(handler: (task: Task<Input, Result>) => Result | PromiseLike<Result>, options?: WorkerOptions): Promise<void>;
  /**
   * Yields tasks to a `for await` loop. The end of the loop body finishes the task, unless the body has already ended
   * it. Leaving the loop by an error or `break` fails an unfinished task. Ends like `work`.
   *
   * To process several tasks at once, pass a promise to `finish` and do not await it.
   *
   * @example
   * for await (const task of builds.worker({ concurrency: 4, signal })) {
   *   void task.finish(build(task.input));
   * }
   */
  worker(options?: WorkerOptions): AsyncIterable<Task<Input, Result>>;
  /**
   * Waits for a task and takes it. Returns undefined if none became available in time. The caller must end the task.
   * With `await using`, leaving the scope fails an unfinished task. Throws the errors of any command.
   */
  take(
    options?: TakeOptions & {
      /** With `false`, takes a task only if one is ready now. Default true. */
      readonly wait?: boolean | undefined;
      /** Default: `coordination.timeoutMs` of the mesh. */
      readonly timeoutMs?: number | undefined;
    },
  ): Promise<Task<Input, Result> | undefined>;
  /** Returns one task, or undefined if it is unknown. `QueueOptions` says how long ended tasks are kept. */
  get(key: string, options?: ReadOptions): Promise<TaskInfo<Input, Result> | undefined>;
  /**
   * Waits until the task has ended, and returns its result. Throws `NOT_FOUND`, or `HANDLER_FAILED` if the task failed
   * or was cancelled; its `cause` is what the worker threw. Waits indefinitely unless `timeoutMs` is given; then it
   * throws `TIMED_OUT`.
   */
  result(key: string, options?: OrderingOptions): Promise<Result>;
  /** Lists all tasks, or those in one state, most recently changed last. Pages are fetched as the loop advances. */
  list(
    options?: ReadOptions & {
      readonly state?: TaskState | undefined;
      /** With `false`, an input or result above 32 KiB is not fetched, and is undefined. Default true. */
      readonly largeValues?: boolean | undefined;
    },
  ): AsyncIterable<TaskInfo<Input, Result>>;
  /**
   * Yields every task, and then each change. A slow reader gets the newest state of each task. Ends when `signal`
   * aborts or the mesh stops.
   */
  watch(options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<TaskInfo<Input, Result>>;
  /**
   * Answers the question of a task. Without `question`, it reaches only the task's first question, or a newly worded
   * one that this handle has read. Throws `NOT_FOUND` if the task has no open question, and `CONFLICT` if it has another.
   */
  answer(
    key: string,
    answer: Value,
    options?: OrderingOptions & {
      /** The `questionId` of the task, or the `id` from `openQuestions`. */
      readonly question?: string | undefined;
    },
  ): Promise<void>;
  /**
   * Lets no worker take a task until `resume`. Running tasks finish, and tasks can still be added. Health, the list of
   * pauses and the operations log show `by` and `reason`. The default of `by` is the name of this node.
   */
  pause(options?: OrderingOptions & Attribution): Promise<void>;
  resume(options?: OrderingOptions & Attribution): Promise<void>;
  /**
   * Sets the limits of each group. With `group`, sets that group's own limits, which override those of the queue one by
   * one. `{}` removes what was set. Limits stay while the queue is empty.
   *
   * @example
   * await calls.setLimits({ concurrency: 20 }, { group: 'paying-tenant' });
   */
  setLimits(limits: GroupLimits, options?: OrderingOptions & { readonly group?: string | undefined }): Promise<void>;
  /**
   * Lists the groups that have open tasks or limits of their own, or have used their rate lately, by name. The tasks
   * without a group are listed only if the queue has limits. Pages are fetched as the loop advances.
   */
  groups(options?: ReadOptions): AsyncIterable<TaskGroupStatus>;
  /**
   * Cancels a task and all tasks that depend on it. The worker's `signal` aborts soon after. Resolves with false if the
   * task is unknown, done or already cancelled.
   */
  cancel(key: string, options?: OrderingOptions): Promise<boolean>;
  /**
   * Requeues a failed task with its attempts reset, or takes a task from its worker and requeues it. Resolves with
   * false for other tasks, including those that failed because of a dependency.
   */
  retry(key: string, options?: OrderingOptions): Promise<boolean>;
  /**
   * Deletes a task that has ended, and frees its space and its key. Deleting a failed task cancels the tasks that depend
   * on it. Resolves with false if the task is unknown or open, or if a task that may still run needs its result.
   */
  delete(key: string, options?: OrderingOptions): Promise<boolean>;
  /** Like `delete` for all ended tasks, or for those in one state. Resolves with the number of deleted tasks. */
  deleteEnded(
    options?: OrderingOptions & { readonly state?: 'done' | 'failed' | 'cancelled' | undefined },
  ): Promise<number>;
}
