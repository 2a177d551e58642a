/** Takes the tasks of one queue for this process's workers. */

import { attempt } from '../../../../base/catching.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import type { AgentId } from '../../../../base/value.ts';
import { compileCriteria } from '../../../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../../../crdt/registry/record.ts';
import type { Answer } from '../../../store/declare.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import {
  asRenewal,
  decodeStored,
  isExpected,
  type Lease,
  leaseFromNow,
  newId,
  parseReply,
  type Store,
} from '../../../store/store.ts';
import {
  criteriaPage,
  exchangeReply,
  type Keep,
  maxFits,
  maxWaitMs,
  readyOf,
  type TakenTask,
  taskRecord,
} from './commands.ts';
import { HeldTask, type Slots, type TakenRecord } from './held-task.ts';
import { accepted } from './refusals.ts';
import { askAgainMs, errorMessages } from './replies.ts';
import type { TakeOptions } from './tasks.ts';
import { Wait } from './wait.ts';

export const defaultLeaseMs = 10_000;

/** The tasks that this process holds. The value is true for those of `work` and `worker`, which may end before it stops. */
export type Held = Map<HeldTask, boolean>;

/** A result that goes with an exchange. */
export interface Report {
  readonly task: HeldTask;
  readonly number: number;
  readonly result: Uint8Array;
  /** Without an answer, the task sends its result itself. That is safe even if the exchange runs too. */
  settle(answer?: Answer): void;
}

export interface Batch {
  readonly reports: readonly Report[];
  /** How many tasks to take. */
  readonly count: number;
  /** With this, an exchange that finds no task may go on to wait for one. It is called then. */
  onWaiting?: () => void;
}

const oneTask: Batch = { reports: [], count: 1 };

const finished: Answer = { ok: true, value: undefined };

/** The fields that name a queue in `tasks.add` and `tasks.take`. `keep` is there only if the user chose a retention. */
export interface QueueFields {
  readonly queue: string;
  readonly keep?: Keep;
}

export interface TakerParts {
  readonly store: Store;
  readonly fields: QueueFields;
  /** Shared by all queues of this node. */
  readonly held: Held;
  /** Shared too. One promise for each take, which resolves when no task can be held for it without being in `held`. */
  readonly taking: Set<Promise<void>>;
  /** Aborts when this node stops taking tasks. */
  readonly draining: AbortSignal;
  /** Sets the limits of the handle, unless that is done. */
  readonly ensureLimits: (options: OrderingOptions) => Promise<void>;
}

interface TakeRequest {
  readonly agent: AgentId | undefined;
  readonly leaseMs: number;
  readonly wait: boolean;
  readonly signal: AbortSignal;
  readonly withinMs: number;
  readonly batch?: Batch | undefined;
}

interface Taken {
  readonly id: string;
  readonly records: readonly TakenRecord[];
  readonly lease: Lease;
}

export class Taker<Input, Result> {
  readonly #store: Store;
  readonly #fields: QueueFields;
  readonly #parts: TakerParts;
  /** A worker's id is a random part and a count. */
  #idPrefix: string | undefined;
  #ids = 0;

  constructor(parts: TakerParts) {
    this.#store = parts.store;
    this.#fields = parts.fields;
    this.#parts = parts;
  }

  /**
   * Takes a task, or returns undefined if none became available in time. Workers pass no `timeoutMs`, and wait
   * indefinitely. `signal` aborts when the caller gives up or the node drains.
   */
  async take(
    { as: agent, leaseMs = defaultLeaseMs }: TakeOptions,
    signal: AbortSignal,
    timeoutMs: number | undefined,
    wait: boolean,
  ): Promise<HeldTask<Input, Result> | undefined> {
    const { store } = this.#parts;
    const until = store.clock.now() + (timeoutMs ?? Number.POSITIVE_INFINITY);
    for (let withinMs = timeoutMs ?? until; withinMs > 0; withinMs = until - store.clock.now()) {
      const taken = await this.#await({ agent, leaseMs, wait, signal, withinMs });
      if (taken === undefined) break;
      const task = this.#hold(taken, leaseMs, timeoutMs === undefined)[0] as HeldTask<Input, Result>;
      if (task.isPrepared || (await task.prepare(signal))) return task;
    }
    return undefined;
  }

  /** Exchanges a batch, or without one waits for a task. The caller must `prepare` the tasks. */
  async takeFor(
    slots: Slots,
    { as: agent, leaseMs = defaultLeaseMs }: TakeOptions,
    batch: Batch | undefined,
    signal: AbortSignal,
  ): Promise<HeldTask<Input, Result>[]> {
    const wait = batch === undefined || batch.onWaiting !== undefined;
    const taken = await this.#await({ agent, leaseMs, wait, signal, withinMs: Number.POSITIVE_INFINITY, batch });
    return taken === undefined ? [] : this.#hold(taken, leaseMs, true, slots);
  }

  #hold({ id, records, lease }: Taken, leaseMs: number, isWorked: boolean, slots?: Slots): HeldTask<Input, Result>[] {
    const { store, held, draining } = this.#parts;
    const onEnd = (ended: HeldTask): void => void held.delete(ended);
    const parts = { store, queue: this.#fields.queue, id, slots, lease, leaseMs, draining, onEnd };
    return records.map((record) => {
      const task = new HeldTask<Input, Result>(parts, record);
      held.set(task as HeldTask, isWorked);
      return task;
    });
  }

  #newId(): string {
    const count = this.#ids++ % 2 ** 32;
    if (count === 0) this.#idPrefix = newId(this.#store).slice(8);
    return this.#idPrefix + count.toString(16).padStart(8, '0');
  }

  /** Reports an error of background work. A lost task is not an error: another worker continues it. */
  onError(error: unknown): void {
    if (!isExpected(error) && !isQuorateError(error, 'GRANT_LOST'))
      this.#store.onError(error, `tasks of '${this.#fields.queue}'`);
  }

  async #await(request: TakeRequest): Promise<Taken | undefined> {
    const { agent, signal, withinMs, batch } = request;
    const { client, clock } = this.#store;
    const topic = readyOf(this.#fields.queue);
    const id = this.#newId();
    const until = clock.now() + withinMs;
    const { promise: over, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      this.#parts.taking.delete(over);
      resolve();
    };
    this.#parts.taking.add(over);
    let isLeaving = false;
    let late: Error | undefined;
    const error = (): Error => {
      late = new Error('There was no task in time.');
      return late;
    };
    const meets = (criteria: Uint8Array): boolean => agent !== undefined && this.#meets(agent, criteria);
    const wait = request.wait ? new Wait(id, meets) : undefined;
    // From before the command, so that no second one has to look for what happened meanwhile.
    const unsubscribe = wait && client.subscribe(topic, wait);
    try {
      const retrying = { signal, withinMs, retryUnsent: true };
      let taken = await client.retry((within) => this.#ask(id, request, wait, within), retrying);
      if (taken !== undefined) {
        signal.throwIfAborted();
        return taken;
      }
      if (wait === undefined || (batch !== undefined && wait.joined === undefined)) return undefined;
      batch?.onWaiting?.();
      let looks = 0;
      taken = await client.until({
        topic,
        isReason: (payload) => wait.onEvent(payload),
        everyMs: askAgainMs,
        renews: true,
        read: (over) => this.#look(id, request, wait, looks++ === 0, asRenewal(over)),
        signal,
        deadline: withinMs === Number.POSITIVE_INFINITY ? undefined : { afterMs: until - clock.now(), error },
      });
      signal.throwIfAborted();
      return taken;
    } catch (thrown) {
      sendAlone(request);
      isLeaving = true;
      void this.#leave(id, request).then(end);
      if (late !== undefined && thrown === late) return undefined;
      throw thrown;
    } finally {
      unsubscribe?.();
      if (!isLeaving) end();
    }
  }

  /** Returns the task of a worker in the wait list, if it has one. */
  async #look(
    id: string,
    request: TakeRequest,
    wait: Wait,
    isFirst: boolean,
    within: OrderingOptions,
  ): Promise<Taken | undefined> {
    const delivered = wait.delivered(this.#store.clock, request.leaseMs);
    if (delivered !== undefined) return { id, records: [recordIn(delivered.task)], lease: delivered.lease };
    if (isFirst && !wait.hasNews) return undefined;
    return this.#ask(id, { ...request, batch: undefined }, wait, within);
  }

  /** Frees what the validators assigned to a take that was given up. They may run that take only after an outage. */
  async #leave(id: string, { withinMs, leaseMs }: TakeRequest): Promise<void> {
    const retrying = { withinMs: Math.max(withinMs, leaseMs), retryUnsent: true };
    try {
      await this.#store.client.repeat({ kind: 'tasks.leave', queue: this.#fields.queue, id }, retrying);
    } catch (error) {
      this.onError(error);
    }
  }

  async #ask(
    id: string,
    request: TakeRequest,
    wait: Wait | undefined,
    within: OrderingOptions,
    isAgain = false,
  ): Promise<Taken | undefined> {
    const { clock, epoch } = this.#store;
    const { agent, leaseMs, batch } = request;
    let taken: Taken;
    if (wait !== undefined) wait.joined = undefined;
    try {
      await this.#parts.ensureLimits(within);
      const fits = agent === undefined ? [] : await this.#criteriaFor(agent, within);
      const lease = leaseFromNow(clock, leaseMs);
      const worker = { ...this.#fields, id, agent, fits, leaseMs, epoch };
      const records = await (batch !== undefined || wait !== undefined
        ? this.#exchange(worker, batch ?? oneTask, lease, wait, within)
        : this.#takeOne({ ...worker, full: true }, within));
      taken = { id, records, lease };
    } catch (error) {
      // The results must not wait for as long as a worker does. They stay in the command, which frees their slots.
      sendAlone(request);
      throw error;
    }
    if (taken.records.length === 0) return undefined;
    // The reply was slow. Repeating the command renews the lease, or reveals that the tasks are lost.
    if (!isAgain && clock.now() - taken.lease.beganAt > leaseMs / 2) return this.#ask(id, request, wait, within, true);
    return taken;
  }

  async #takeOne(worker: object, within: OrderingOptions): Promise<TakenRecord[]> {
    const command = { kind: 'tasks.take', ...worker, waitMs: 0 };
    const answer = await this.#store.client.submit(command, within);
    const record = accepted(answer, errorMessages);
    return record === undefined ? [] : [parseReply(taskRecord, record)];
  }

  async #exchange(
    worker: object,
    batch: Batch,
    lease: Lease,
    wait: Wait | undefined,
    within: OrderingOptions,
  ): Promise<TakenRecord[]> {
    const { reports, count } = batch;
    const ended = reports.map(({ task, number, result }) => [number, task.token, result]);
    const command = { kind: 'tasks.exchange', ...worker, ended, count, ...(wait && { waitMs: maxWaitMs }) };
    const answer = await this.#store.client.submit(command, within);
    if (wait && isFull(answer)) return this.#exchange(worker, batch, lease, undefined, within);
    // One result may be to blame, for which the store has no room. Each then gets an answer of its own.
    const [losses, tasks, joined] =
      !answer.ok && reports.length > 0 ? [[], []] : parseReply(exchangeReply, accepted(answer, errorMessages));
    reports.forEach((report, at) => {
      const reason = losses[at];
      if (at >= losses.length) report.settle();
      else report.settle(reason === undefined ? finished : { ok: false, code: 'GRANT_LOST', data: { reason } });
    });
    if (wait && joined) wait.joined = { lease, at: joined[0], token: joined[1] };
    return tasks.map(recordIn);
  }

  /** Returns the criteria of ready tasks that this agent meets, starting with those whose tasks are next. */
  async #criteriaFor(agent: AgentId, within: OrderingOptions): Promise<Uint8Array[]> {
    const query = { kind: 'tasks.criteria', queue: this.#fields.queue };
    const pages = this.#store.client.pages(query, criteriaPage, ({ next }) => next, within);
    const met: Uint8Array[] = [];
    for await (const { criteria } of pages) {
      met.push(...criteria.filter((one) => this.#meets(agent, one)));
      if (met.length >= maxFits) break;
    }
    return met.slice(0, maxFits);
  }

  #meets(agent: AgentId, criteria: Uint8Array): boolean {
    const record = this.#store.locate(agent) as AgentRecord | undefined;
    if (record === undefined) return false;
    // The criteria are invalid if another version or a malicious node added the task.
    const tests = attempt(() => compileCriteria(decodeStored(criteria)), isQuorateError);
    return tests?.every((test) => test.holds(record)) ?? false;
  }
}

/** The store may be so full that it admits nobody to the wait list. The worker can still poll. */
const isFull = (answer: Answer): boolean => !answer.ok && answer.code === 'LIMIT_EXCEEDED';

function recordIn([key, token, input, addedBy, number, rest]: TakenTask): TakenRecord {
  return { key, token, input, addedBy, number, ...rest };
}

function sendAlone({ batch }: TakeRequest): void {
  for (const report of batch?.reports ?? []) report.settle();
}
