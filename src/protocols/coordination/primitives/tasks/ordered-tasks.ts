/** Task queues on top of the ordered state. The same code serves a single process and a mesh with validators. */

import { type Attribution, unlogged } from '../../../../base/access/attribution.ts';
import { whenSettled } from '../../../../base/catching.ts';
import { checkCall, checked, refuseUnknown } from '../../../../base/checks/arguments.ts';
import { encodeMessage } from '../../../../base/encoding/codec.ts';
import { QuorateError, stopped } from '../../../../base/errors.ts';
import { during } from '../../../../base/reporting/telemetry.ts';
import { closable, endsNormally } from '../../../../base/runtime/closable.ts';
import { drainClockOf } from '../../../../base/runtime/drain-clock.ts';
import { drainMs } from '../../../../base/runtime/stop-budget.ts';
import { firstOf, hasLeft, within } from '../../../../base/runtime/waiting.ts';
import { Turns } from '../../../../base/runtime/yielding.ts';
import type { Value } from '../../../../base/value.ts';
import type { OrderingOptions, ReadOptions } from '../../../store/options.ts';
import {
  checkNames,
  encodedWithin,
  orderingArguments,
  parseReply,
  type RetryOptions,
  readArguments,
  type Sent,
  type Store,
  signalArguments,
} from '../../../store/store.ts';
import {
  answerArguments,
  deleteArguments,
  getArguments,
  limitsArguments,
  listArguments,
  manageArguments,
  pauseArguments,
  queueArguments,
  setLimitsArguments,
  takeArguments,
  workArguments,
  workerArguments,
} from './arguments.ts';
import { deletedPart, endedStates, maxNoteBytes, type NewTaskCommand } from './commands.ts';
import { giveBackMs, type HeldTask, workOn } from './held-task.ts';
import { listQuestions, listQueues } from './lists.ts';
import { firstPart, newAddId, newTaskCommand } from './new-task.ts';
import { TaskReader } from './reader.ts';
import { accepted } from './refusals.ts';
import { errorMessages } from './replies.ts';
import { defaultLeaseMs, type Held, Taker, type TakerParts } from './taker.ts';
import type {
  GroupLimits,
  NewTask,
  QueueOptions,
  Task,
  TaskGroupStatus,
  TaskInfo,
  TaskQuestion,
  TaskQueueStatus,
  TaskQueues,
  Tasks,
  WorkerOptions,
} from './tasks.ts';
import { WorkerPool } from './worker-pool.ts';

interface Abortable {
  readonly signal?: AbortSignal | undefined;
}

export class OrderedTasks implements TaskQueues {
  readonly #store: Store;
  readonly #held: Held = new Map();
  readonly #taking = new Set<Promise<void>>();
  readonly #draining = new AbortController();
  readonly #stopping = new AbortController();
  #prepared: Promise<void> = Promise.resolve();
  #preparing = 0;

  constructor(store: Store) {
    this.#store = store;
    heldBy.set(store.client, this.#held);
  }

  tasks<Input = Value, Result = Value>(queue: string, options?: QueueOptions): Tasks<Input, Result> {
    checkNames({ queue });
    refuseUnknown('A queue', options, { keepDoneMs: true, keepFailedMs: true, perGroup: true });
    const { keepDoneMs: doneMs, keepFailedMs: failedMs } = checked(queueArguments, options ?? {});
    const fields = doneMs === undefined && failedMs === undefined ? { queue } : { queue, keep: { doneMs, failedMs } };
    const perGroup =
      options?.perGroup === undefined ? undefined : checkCall('perGroup', limitsArguments, options.perGroup);
    return new TaskQueue<Input, Result>({
      store: this.#store,
      held: this.#held,
      taking: this.#taking,
      draining: this.#draining.signal,
      stopping: this.#stopping.signal,
      inOrder: this.#inOrder,
      fields,
      perGroup,
    });
  }

  readonly #inOrder: QueueParts['inOrder'] = async (prepared, send) => {
    if (prepared === undefined && this.#preparing === 0) return send();
    const before = this.#prepared;
    this.#prepared = whenSettled(before.then(() => prepared));
    this.#preparing += 1;
    try {
      await Promise.all([prepared, before]);
    } finally {
      this.#preparing -= 1;
    }
    return send();
  };

  async openQuestions(options?: ReadOptions, prefix = ''): Promise<readonly TaskQuestion[]> {
    checkCall('openQuestions', readArguments, options);
    return listQuestions(this.#store.client, prefix, options);
  }

  /** Stops taking tasks, and waits up to `drainMs` for workers to finish their current ones. */
  async drain(): Promise<void> {
    this.#draining.abort(stopped());
    const worked = [...this.#held].filter(([, isWorked]) => isWorked);
    await within(drainClockOf(this.#store.clock), drainMs, Promise.all(worked.map(([task]) => task.over)));
  }

  async queues(options?: ReadOptions, prefix = ''): Promise<readonly TaskQueueStatus[]> {
    checkCall('queues', readArguments, options);
    return listQueues(this.#store.client, prefix, options);
  }

  /** Releases all tasks that this process holds, and those on their way to it. They would count it as a lost worker. */
  async stop(): Promise<void> {
    for (const one of [this.#draining, this.#stopping]) one.abort(stopped());
    const left = within(this.#store.clock, giveBackMs, Promise.all(this.#taking));
    await Promise.all([left, ...[...this.#held.keys()].map((task) => task.stop())]);
  }
}

interface QueueParts extends Omit<TakerParts, 'ensureLimits'> {
  readonly perGroup: GroupLimits | undefined;
  readonly stopping: AbortSignal;
  /** Calls `send` after `prepared`, and after earlier calls on this node, so that tasks are added in the order of `add`. */
  readonly inOrder: (prepared: Promise<void> | undefined, send: () => Promise<void>) => Promise<void>;
}

class TaskQueue<Input, Result> implements Tasks<Input, Result> {
  readonly name: string;
  readonly #store: Store;
  readonly #parts: QueueParts;
  readonly #taker: Taker<Input, Result>;
  readonly #reader: TaskReader<Input, Result>;
  /** The handle's `perGroup`, until the validators have it. */
  #unsetLimits: GroupLimits | undefined;

  constructor(parts: QueueParts) {
    const { store, fields, perGroup } = parts;
    this.#parts = parts;
    this.#unsetLimits = perGroup;
    this.name = fields.queue;
    this.#store = store;
    this.#taker = new Taker({ ...parts, ensureLimits: (options) => this.#ensureLimits(options) });
    this.#reader = new TaskReader(store.client, fields.queue);
  }

  add(task: NewTask<Input>, options?: OrderingOptions): Promise<string>;
  add(tasks: readonly NewTask<Input>[], options?: OrderingOptions): Promise<string[]>;
  async add(given: NewTask<Input> | readonly NewTask<Input>[], options?: OrderingOptions): Promise<string | string[]> {
    checkCall('tasks.add', orderingArguments, options);
    const isOne = !Array.isArray(given);
    const all = isOne ? [given as NewTask<Input>] : (given as readonly NewTask<Input>[]);
    const tasks = all.map((one) => newTaskCommand(this.#store, one));
    // Only a key that the user chose can be that of a cancelled task.
    for (const [at, task] of tasks.entries()) if (all[at]?.key !== undefined) task.addId ??= newAddId(this.#store);
    const work = () => workOn(this.name, 'send', { 'messaging.batch.message_count': tasks.length });
    await during(this.#store.telemetry, work, (trace) => {
      return this.#parts.inOrder(this.#unsetLimits && this.#ensureLimits(options), async () => {
        const added = trace === undefined ? tasks : tasks.map((one) => ({ ...one, trace: trace.traceparent }));
        for (let at = 0, part: NewTaskCommand[]; at < added.length; at += part.length) {
          part = firstPart(added, at);
          const { epoch } = this.#store;
          await this.#submit(
            { kind: 'tasks.add', ...this.#parts.fields, tasks: part, epoch },
            { ...options, lane: `tasks ${this.name}` },
          );
        }
      });
    });
    const keys = tasks.map(({ key }) => key);
    return isOne ? (keys[0] as string) : keys;
  }

  async work(
    handler: (task: Task<Input, Result>) => Result | PromiseLike<Result>,
    options: WorkerOptions = {},
  ): Promise<void> {
    checkCall('tasks.work', workArguments, options, { handler });
    this.#parts.draining.throwIfAborted();
    const { concurrency = 1, signal, ...takeOptions } = options;
    const { leaseMs = defaultLeaseMs } = takeOptions;
    const parts = { store: this.#store, taker: this.#taker, draining: this.#parts.draining };
    await new WorkerPool({ ...parts, handler, takeOptions, leaseMs, concurrency, signal }).run();
  }

  worker(options: WorkerOptions = {}): AsyncIterable<Task<Input, Result>> {
    checkCall('tasks.worker', workerArguments, options);
    this.#parts.draining.throwIfAborted();
    return closable(options.signal, (signal) => this.#work({ ...options, signal }));
  }

  async take(options: Parameters<Tasks['take']>[0] = {}): Promise<Task<Input, Result> | undefined> {
    checkCall('tasks.take', takeArguments, options);
    const { wait = true, timeoutMs, signal, ...rest } = options;
    return this.#taker.take(rest, firstOf(this.#parts.draining, signal), this.#store.client.timeoutOf(timeoutMs), wait);
  }

  async get(key: string, options?: ReadOptions): Promise<TaskInfo<Input, Result> | undefined> {
    checkCall('tasks.get', getArguments, options, { key });
    return this.#reader.get(key, options);
  }

  async result(key: string, options: OrderingOptions = {}): Promise<Result> {
    checkCall('tasks.result', orderingArguments, options);
    return this.#reader.result(key, { ...options, signal: firstOf(this.#parts.stopping, options.signal) });
  }

  list(options: Parameters<Tasks['list']>[0] = {}): AsyncIterable<TaskInfo<Input, Result>> {
    checkCall('tasks.list', listArguments, options);
    return this.#reader.list(options);
  }

  watch(options: Abortable = {}): AsyncIterable<TaskInfo<Input, Result>> {
    checkCall('tasks.watch', signalArguments, options);
    this.#store.client.assertRunning();
    return closable(options.signal, (over) => this.#reader.watch(over));
  }

  async answer(key: string, answer: Value, options: Parameters<Tasks['answer']>[2] = {}): Promise<void> {
    checkCall('tasks.answer', answerArguments, options, { key });
    const { question, ...rest } = options;
    const encoded = encodedWithin(maxNoteBytes, 'An answer', answer, encodeMessage);
    const { seen } = this.#reader;
    const read = seen.get(key) ?? '';
    const meant = question === undefined ? { seen: read } : { question };
    if (await this.#submit({ kind: 'tasks.answer', key, answer: encoded, ...meant }, rest)) {
      if (seen.get(key) === (question ?? read)) seen.delete(key);
      return;
    }
    throw new QuorateError(
      'NOT_FOUND',
      `Task '${key}' in '${this.name}' has no open question, or does not exist. Use openQuestions to list them.`,
      { key },
    );
  }

  pause(options?: OrderingOptions & Attribution): Promise<void> {
    return this.#setPaused('pause', options);
  }

  resume(options?: OrderingOptions & Attribution): Promise<void> {
    return this.#setPaused('resume', options);
  }

  async #setPaused(verb: 'pause' | 'resume', given: OrderingOptions & Attribution = {}): Promise<void> {
    const { by, reason, ...options } = checkCall(`tasks.${verb}`, pauseArguments, given);
    const { self, nameOf, record } = this.#store;
    const paused = verb === 'pause';
    const attribution = paused && { by: by ?? nameOf(self), reason };
    const hasChanged = (await this.#submit({ kind: 'tasks.pause', paused, ...attribution }, options)) === true;
    if (hasChanged && !(unlogged in given)) await record?.({ verb: `tasks ${verb}`, target: this.name, by, reason });
  }

  async setLimits(given: GroupLimits, options: Parameters<Tasks['setLimits']>[1] = {}): Promise<void> {
    checkCall('tasks.setLimits', setLimitsArguments, options, { limits: given });
    const { group, ...rest } = options;
    const limits = checkCall('the limits', limitsArguments, given);
    await this.#submit({ kind: 'tasks.limit', group, limits }, rest);
    if (group === undefined) this.#unsetLimits = undefined;
  }

  async #ensureLimits(options: OrderingOptions | undefined): Promise<void> {
    if (this.#unsetLimits !== undefined) await this.setLimits(this.#unsetLimits, options);
  }

  groups(options?: ReadOptions): AsyncIterable<TaskGroupStatus> {
    checkCall('tasks.groups', readArguments, options);
    return this.#reader.groups(options);
  }

  cancel(key: string, options?: OrderingOptions): Promise<boolean> {
    return this.#manage('cancel', key, options);
  }

  retry(key: string, options?: OrderingOptions): Promise<boolean> {
    return this.#manage('retry', key, options);
  }

  delete(key: string, options?: OrderingOptions): Promise<boolean> {
    return this.#manage('delete', key, options);
  }

  async deleteEnded(options: Parameters<Tasks['deleteEnded']>[0] = {}): Promise<number> {
    checkCall('tasks.deleteEnded', deleteArguments, options);
    const { state: only, ...rest } = options;
    let total = 0;
    for (const state of only === undefined ? endedStates : [only]) {
      // Stops after as many as there were at first, because workers may end tasks faster than they are deleted.
      for (let toGo = Number.POSITIVE_INFINITY; toGo > 0;) {
        const part = parseReply(deletedPart, await this.#submit({ kind: 'tasks.deleteEnded', state }, rest));
        total += part.deleted;
        toGo = Math.min(toGo - part.deleted, part.left);
      }
    }
    return total;
  }

  async #manage(verb: string, key: string, options: OrderingOptions | undefined): Promise<boolean> {
    checkCall(`tasks.${verb}`, manageArguments, options, { key });
    return (await this.#submit({ kind: `tasks.${verb}`, key }, options)) === true;
  }

  async #submit(command: Sent, options: RetryOptions | undefined): Promise<Value> {
    return accepted(await this.#store.client.repeat({ ...command, queue: this.name }, options), errorMessages);
  }

  async *#work(options: WorkerOptions): AsyncGenerator<Task<Input, Result>, void> {
    const { concurrency = 1, signal, ...takeOptions } = options;
    const either = firstOf(this.#parts.draining, signal);
    const open = new Set<Promise<void>>();
    const turns = new Turns(this.#store.clock);
    try {
      for (;;) {
        const task = (await this.#taker.take(takeOptions, either, undefined, true)) as Task<Input, Result>;
        let isLeft = true;
        try {
          yield task;
          isLeft = false;
        } finally {
          if (isLeft) await task[Symbol.asyncDispose]();
        }
        const over: Promise<void> = this.#ended(task, task.finish()).finally(() => open.delete(over));
        open.add(over);
        while (open.size >= concurrency) await Promise.race(open);
        await turns.wait();
      }
    } catch (error) {
      if (!endsNormally(error, signal)) throw error;
    } finally {
      await Promise.all(open);
    }
  }

  /** Resolves when the worker is free to take another task. */
  #ended(task: Task<Input, Result>, finished: Promise<void>): Promise<void> {
    const reported = finished.catch((error: unknown) => this.#taker.onError(error));
    return hasLeft(this.#store.clock, reported, task.signal);
  }
}

const heldBy = new WeakMap<Store['client'], Held>();

/** Returns the task that this node holds under a token. */
export const heldTask = ({ client }: Store, token: number): HeldTask | undefined =>
  heldBy
    .get(client)
    ?.keys()
    .find((task) => task.token === token);
