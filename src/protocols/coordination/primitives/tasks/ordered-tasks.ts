/** Task queues on top of the ordered state. The same code serves a single process and a mesh with validators. */

import * as v from 'valibot';
import { checkCall, functionOf, oneOf, wholeFrom } from '../../../../base/checks/arguments.ts';
import { encodePayload } from '../../../../base/encoding/payload.ts';
import { isQuorateError, QuorateError, stopped } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/duration.ts';
import { during } from '../../../../base/reporting/telemetry.ts';
import { closable, endsNormally } from '../../../../base/runtime/closable.ts';
import { firstOf, hasLeft, within } from '../../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import { compileCriteria } from '../../../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../../../crdt/registry/record.ts';
import { decodeStored, understood } from '../../client/answers.ts';
import {
  checkNames,
  encodedWithin,
  givenName,
  orderingArguments,
  orderingOptions,
  readArguments,
  readOptions,
  signalArguments,
  waitingOptions,
} from '../../client/arguments.ts';
import { isExpected, type Sent } from '../../client/client.ts';
import { type Lease, leaseFromNow, underLease } from '../../client/lease.ts';
import type { OrderingOptions, ReadOptions } from '../../client/ordering.ts';
import { type CoordinationTools, newId } from '../../client/tools.ts';
import { maxLeaseMs, minLeaseMs } from '../grants/commands.ts';
import {
  changesOf,
  criteriaPage,
  maxFits,
  maxNoteBytes,
  maxWaitMs,
  type NewTaskCommand,
  readyEvent,
  readyOf,
  type TaskRecord,
  taskPage,
  taskRecord,
  taskStates,
} from './commands.ts';
import { HeldTask, workOn } from './held-task.ts';
import { listQuestions, listQueues } from './lists.ts';
import { firstPart, newTaskCommand } from './new-task.ts';
import { askAgainMs, infoOf, isAbout, sentences } from './reading.ts';
import { accepted } from './refusals.ts';
import type {
  NewTask,
  TakeOptions,
  Task,
  TaskInfo,
  TaskQuestion,
  TaskQueueStatus,
  TaskQueues,
  Tasks,
  WorkerOptions,
} from './tasks.ts';
import { eventLoopYielder, runWorkerPool, type TakeWork } from './worker-pool.ts';

const defaultLeaseMs = 10_000;
/** Time that running tasks get to finish at shutdown. Workflow steps get the same. */
const drainMs = 5_000;

interface Abortable {
  readonly signal?: AbortSignal | undefined;
}

const takeArguments = v.object({
  as: v.optional(givenName),
  leaseMs: v.optional(wholeFrom(minLeaseMs, maxLeaseMs)),
  ...waitingOptions,
});
const workerArguments = v.object({
  ...v.pick(takeArguments, ['as', 'leaseMs', 'signal']).entries,
  concurrency: v.optional(wholeFrom(1, 10_000)),
});
const workArguments = v.object({ ...workerArguments.entries, handler: functionOf() });
const getArguments = v.object({ key: givenName, ...readOptions });
const manageArguments = v.object({ key: givenName, ...orderingOptions });
const listArguments = v.object({ ...readOptions, state: v.optional(oneOf(...taskStates)) });

/** The tasks that this process holds. For tasks taken by `work` or `worker`, the value resolves when the task ends. */
type Held = Map<HeldTask, Promise<void> | undefined>;

export class OrderedTasks implements TaskQueues {
  readonly #tools: CoordinationTools;
  readonly #held: Held = new Map();
  readonly #draining = new AbortController();
  readonly #stopping = new AbortController();

  constructor(tools: CoordinationTools) {
    this.#tools = tools;
  }

  tasks<Input = Value, Result = Value>(queue: string): Tasks<Input, Result> {
    checkNames({ queue });
    const [draining, stopping] = [this.#draining.signal, this.#stopping.signal];
    return new TaskQueue<Input, Result>(this.#tools, queue, this.#held, draining, stopping);
  }

  async openQuestions(options?: ReadOptions, prefix = ''): Promise<readonly TaskQuestion[]> {
    checkCall('openQuestions', readArguments, options);
    return listQuestions(this.#tools.client, prefix, options);
  }

  /** Stops taking tasks, and waits up to `drainMs` for workers to finish their current ones. */
  async drain(): Promise<void> {
    this.#draining.abort(stopped());
    await within(this.#tools.clock, drainMs, Promise.all(this.#held.values()));
  }

  async queues(options?: ReadOptions, prefix = ''): Promise<readonly TaskQueueStatus[]> {
    checkCall('queues', readArguments, options);
    return listQueues(this.#tools.client, prefix, options);
  }

  /** Releases all tasks that this process holds. */
  async stop(): Promise<void> {
    for (const one of [this.#draining, this.#stopping]) one.abort(stopped());
    await Promise.all([...this.#held.keys()].map((task) => task.stop()));
  }
}

class TaskQueue<Input, Result> implements Tasks<Input, Result> {
  readonly name: string;
  readonly #tools: CoordinationTools;
  /** Shared by all queues of this node. */
  readonly #held: Held;
  /** Aborts when this node stops taking tasks. */
  readonly #draining: AbortSignal;
  readonly #stopping: AbortSignal;

  constructor(tools: CoordinationTools, name: string, held: Held, draining: AbortSignal, stopping: AbortSignal) {
    this.name = name;
    this.#tools = tools;
    this.#held = held;
    this.#draining = draining;
    this.#stopping = stopping;
  }

  add(task: NewTask<Input>, options?: OrderingOptions): Promise<string>;
  add(tasks: readonly NewTask<Input>[], options?: OrderingOptions): Promise<string[]>;
  async add(given: NewTask<Input> | readonly NewTask<Input>[], options?: OrderingOptions): Promise<string | string[]> {
    checkCall('tasks.add', orderingArguments, options);
    const isOne = !Array.isArray(given);
    const tasks = (isOne ? [given as NewTask<Input>] : (given as readonly NewTask<Input>[])).map((one) =>
      newTaskCommand(this.#tools, one),
    );
    const { telemetry } = this.#tools;
    const work = () => workOn(this.name, 'send', { 'messaging.batch.message_count': tasks.length });
    await during(telemetry, work, async (trace) => {
      const added = trace === undefined ? tasks : tasks.map((one) => ({ ...one, trace: trace.traceparent }));
      for (let at = 0, part: NewTaskCommand[]; at < added.length; at += part.length) {
        part = firstPart(added, at);
        await this.#submit({ kind: 'tasks.add', tasks: part }, options);
      }
    });
    const keys = tasks.map(({ key }) => key);
    return isOne ? (keys[0] as string) : keys;
  }

  async work(
    handler: (task: Task<Input, Result>) => Result | PromiseLike<Result>,
    options: WorkerOptions = {},
  ): Promise<void> {
    checkCall('tasks.work', workArguments, options, { handler });
    this.#draining.throwIfAborted();
    const { concurrency = 1, signal, ...rest } = options;
    const { leaseMs = defaultLeaseMs } = rest;
    let either: AbortSignal | undefined;
    const take: TakeWork = async (waits, over) => {
      either ??= firstOf(this.#draining, over);
      const task = await this.#take(rest, either, undefined, waits);
      if (task === undefined) return undefined;
      const work = async (): Promise<Result> => task.within(() => handler(task));
      const what = `The work on task '${task.key}'`;
      return () => {
        const result = underLease(work, what, leaseMs, this.#tools, (error) => this.#onError(error));
        // Not `task.finish(result)`: a handler that finishes its own task would then wait for itself.
        const finished = result.then(
          (value) => task.finish(value),
          (error: unknown) => task.fail(error),
        );
        return this.#ended(task, finished);
      };
    };
    await runWorkerPool(concurrency, take, { clock: this.#tools.clock, signal });
  }

  worker(options: WorkerOptions = {}): AsyncIterable<Task<Input, Result>> {
    checkCall('tasks.worker', workerArguments, options);
    this.#draining.throwIfAborted();
    return closable(options.signal, (signal) => this.#work({ ...options, signal }));
  }

  async take(options: Parameters<Tasks['take']>[0] = {}): Promise<Task<Input, Result> | undefined> {
    checkCall('tasks.take', takeArguments, options);
    const { wait = true, timeoutMs, signal, ...rest } = options;
    return this.#take(rest, firstOf(this.#draining, signal), this.#tools.client.patience(timeoutMs), wait);
  }

  async get(key: string, options?: ReadOptions): Promise<TaskInfo<Input, Result> | undefined> {
    checkCall('tasks.get', getArguments, options, { key });
    const found = accepted(await this.#tools.client.query({ kind: 'tasks.get', queue: this.name, key }, options));
    return found === undefined ? undefined : infoOf(understood(taskRecord, found));
  }

  async result(key: string, options: OrderingOptions = {}): Promise<Result> {
    checkCall('tasks.result', orderingArguments, options);
    const { timeoutMs: afterMs } = options;
    const late = (): Error =>
      new QuorateError(
        'TIMED_OUT',
        `Task '${key}' has not ended within ${duration(afterMs ?? 0)}. It stays in '${this.name}'. Raise timeoutMs, or check that the queue has a worker.`,
        { key, afterMs },
      );
    const { state, result, error } = await this.#tools.client.until({
      topic: changesOf(this.name),
      isReason: isAbout(key),
      everyMs: askAgainMs,
      signal: firstOf(this.#stopping, options.signal),
      deadline: afterMs === undefined ? undefined : { afterMs, error: late },
      read: async (signal) => {
        const task = await this.get(key, { signal });
        if (task === undefined)
          throw new QuorateError(
            'NOT_FOUND',
            `There is no task '${key}' in '${this.name}'. Check the key. Finished tasks are kept for up to an hour.`,
            { key },
          );
        return task.state === 'done' || task.state === 'failed' || task.state === 'cancelled' ? task : undefined;
      },
    });
    if (state === 'done') return result as Result;
    const why = `${state === 'failed' ? 'failed' : 'was cancelled'}${error === undefined ? '.' : `: ${error}`}`;
    throw new QuorateError('HANDLER_FAILED', `Task '${key}' ${why}`, { key, state, error });
  }

  list(options: Parameters<Tasks['list']>[0] = {}): AsyncIterable<TaskInfo<Input, Result>> {
    checkCall('tasks.list', listArguments, options);
    const { state, ...rest } = options;
    return this.#list(state, rest);
  }

  watch(options: Abortable = {}): AsyncIterable<TaskInfo<Input, Result>> {
    checkCall('tasks.watch', signalArguments, options);
    this.#tools.client.assertRunning();
    return closable(options.signal, (over) => this.#watch(over));
  }

  async answer(key: string, answer: Value, options?: OrderingOptions): Promise<void> {
    const encoded = encodedWithin(maxNoteBytes, 'An answer', answer, encodePayload);
    if (await this.#manage('answer', key, options, { answer: encoded })) return;
    throw new QuorateError(
      'NOT_FOUND',
      `Task '${key}' in '${this.name}' has no open question, or does not exist. Use openQuestions to list them.`,
      { key },
    );
  }

  cancel(key: string, options?: OrderingOptions): Promise<boolean> {
    return this.#manage('cancel', key, options);
  }

  retry(key: string, options?: OrderingOptions): Promise<boolean> {
    return this.#manage('retry', key, options);
  }

  async #manage(verb: string, key: string, options: OrderingOptions | undefined, fields = {}): Promise<boolean> {
    checkCall(`tasks.${verb}`, manageArguments, options, { key });
    return (await this.#submit({ kind: `tasks.${verb}`, key, ...fields }, options)) === true;
  }

  async #submit(command: Sent, options: OrderingOptions | undefined): Promise<Value> {
    return accepted(await this.#tools.client.repeat({ ...command, queue: this.name }, options), sentences);
  }

  async *#work(options: WorkerOptions): AsyncGenerator<Task<Input, Result>, void> {
    const { concurrency = 1, signal, ...terms } = options;
    const either = firstOf(this.#draining, signal);
    const open = new Set<Promise<void>>();
    const rest = eventLoopYielder(this.#tools.clock);
    try {
      for (;;) {
        const task = (await this.#take(terms, either, undefined, true)) as Task<Input, Result>;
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
        await rest();
      }
    } catch (error) {
      if (!endsNormally(error, signal)) throw error;
    } finally {
      await Promise.all(open);
    }
  }

  /** Resolves when the worker is free to take another task. */
  #ended(task: Task<Input, Result>, finished: Promise<void>): Promise<void> {
    const reported = finished.catch((error: unknown) => this.#onError(error));
    return hasLeft(this.#tools.clock, reported, task.signal);
  }

  /**
   * Takes a task, or returns undefined if none became available in time. Workers pass no `timeoutMs`, and wait
   * indefinitely. `either` aborts when the caller gives up or the node drains.
   */
  async #take(
    { as: agent, leaseMs = defaultLeaseMs }: TakeOptions,
    either: AbortSignal,
    timeoutMs: number | undefined,
    wait: boolean,
  ): Promise<HeldTask<Input, Result> | undefined> {
    const { client, clock, epoch } = this.#tools;
    const withinMs = timeoutMs ?? Number.POSITIVE_INFINITY;
    const queue = this.name;
    const id = newId(this.#tools);
    const late = new Error('There was no task in time.');
    const until = clock.now() + withinMs;
    const ask = async (
      within: OrderingOptions,
      isAgain = false,
    ): Promise<{ record: TaskRecord; lease: Lease } | undefined> => {
      const fits = agent === undefined ? [] : await this.#criteriaFor(agent, within);
      const lease = leaseFromNow(clock, leaseMs);
      const command = { kind: 'tasks.take', queue, id, agent, fits, leaseMs, waitMs: wait ? maxWaitMs : 0, epoch };
      const record = accepted(await client.submit(command, within), sentences);
      if (record === undefined) return undefined;
      // The reply was slow. Repeating the command renews the lease, or reveals that the task is lost.
      if (!isAgain && clock.now() - lease.beganAt > leaseMs / 2) return ask(within, true);
      return { record: understood(taskRecord, record), lease };
    };
    try {
      let taken = await client.retry(ask, { signal: either, withinMs, isPatient: true });
      if (taken === undefined && !wait) return undefined;
      taken ??= await client.until({
        topic: readyOf(queue),
        isReason: (payload) => {
          const event = understood(readyEvent, payload);
          return event.id === id || (event.for !== undefined && agent !== undefined && this.#meets(agent, event.for));
        },
        everyMs: askAgainMs,
        read: (over) => ask({ signal: over }),
        signal: either,
        deadline:
          withinMs === Number.POSITIVE_INFINITY ? undefined : { afterMs: until - clock.now(), error: () => late },
      });
      either.throwIfAborted();
      const { promise, resolve } = Promise.withResolvers<void>();
      const onEnd = (ended: HeldTask): void => {
        this.#held.delete(ended);
        resolve();
      };
      const task = new HeldTask<Input, Result>({ tools: this.#tools, queue, ...taken, leaseMs, onEnd });
      this.#held.set(task as HeldTask, timeoutMs === undefined ? promise : undefined);
      return task;
    } catch (error) {
      // The validators may have just assigned a task to this worker.
      client.repeat({ kind: 'tasks.leave', queue, id }).catch((failed: unknown) => this.#onError(failed));
      if (error === late) return undefined;
      throw error;
    }
  }

  /** Returns the criteria of ready tasks that this agent meets, starting with those whose tasks are next in line. */
  async #criteriaFor(agent: AgentId, within: OrderingOptions): Promise<Uint8Array[]> {
    const query = { kind: 'tasks.criteria', queue: this.name };
    const pages = this.#tools.client.pages(query, criteriaPage, ({ next }) => next, within);
    const met: Uint8Array[] = [];
    for await (const { criteria } of pages) {
      met.push(...criteria.filter((one) => this.#meets(agent, one)));
      if (met.length >= maxFits) break;
    }
    return met.slice(0, maxFits);
  }

  #meets(agent: AgentId, criteria: Uint8Array): boolean {
    const record = this.#tools.locate(agent) as AgentRecord | undefined;
    if (record === undefined) return false;
    try {
      return compileCriteria(decodeStored(criteria)).every((test) => test.holds(record));
    } catch {
      return false; // The criteria are invalid: another version or a malicious node added the task.
    }
  }

  async *#list(state: string | undefined, options: ReadOptions): AsyncGenerator<TaskInfo<Input, Result>, void> {
    const query = { kind: 'tasks.page', queue: this.name, state };
    const yielded = new Set<string>();
    for await (const { tasks } of this.#tools.client.pages(query, taskPage, ({ next }) => next, options)) {
      for (const record of tasks) {
        // A task that changes during the listing appears again on a later page.
        if (!yielded.has(record.key)) yield infoOf(record);
        yielded.add(record.key);
      }
    }
  }

  async *#watch(signal: AbortSignal | undefined): AsyncGenerator<TaskInfo<Input, Result>, void> {
    const { client } = this.#tools;
    let after = 0;
    const pages = client.watch({
      topic: changesOf(this.name),
      read: async (over) => {
        const answer = await client.query({ kind: 'tasks.page', queue: this.name, after }, { signal: over });
        return understood(taskPage, accepted(answer));
      },
      isNews: ({ tasks }) => tasks.length > 0,
      signal,
    });
    for await (const { tasks } of pages) {
      for (const record of tasks) {
        after = record.version;
        yield infoOf(record);
      }
    }
  }

  /** Reports an error of background work. A lost task is not an error: another worker continues it. */
  #onError(error: unknown): void {
    if (!isExpected(error) && !isQuorateError(error, 'GRANT_LOST'))
      this.#tools.onError(error, `tasks of '${this.name}'`);
  }
}
