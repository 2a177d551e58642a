/** Takes the tasks of one queue for this process's workers. */
import { isQuorateError } from '../../../../base/errors.ts';
import type { AgentId } from '../../../../base/value.ts';
import { compileCriteria } from '../../../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../../../crdt/registry/record.ts';
import { decodeStored, understood } from '../../client/answers.ts';
import { isExpected } from '../../client/client.ts';
import { type Lease, leaseFromNow } from '../../client/lease.ts';
import type { OrderingOptions } from '../../client/ordering.ts';
import { type CoordinationTools, newId } from '../../client/tools.ts';
import {
  criteriaPage,
  type Keep,
  maxFits,
  maxWaitMs,
  readyEvent,
  readyOf,
  type TaskRecord,
  taskRecord,
} from './commands.ts';
import { HeldTask } from './held-task.ts';
import { askAgainMs, inFull, sentences } from './reading.ts';
import { accepted } from './refusals.ts';
import type { TakeOptions } from './tasks.ts';

export const defaultLeaseMs = 10_000;

/** The tasks that this process holds. For tasks taken by `work` or `worker`, the value resolves when the task ends. */
export type Held = Map<HeldTask, Promise<void> | undefined>;

/** The fields that name a queue in `tasks.add` and `tasks.take`. `keep` is there only if the user chose a retention. */
export interface QueueFields {
  readonly queue: string;
  readonly keep?: Keep;
}

export interface TakerParts {
  readonly tools: CoordinationTools;
  readonly fields: QueueFields;
  /** Shared by all queues of this node. */
  readonly held: Held;
  /** Aborts when this node stops taking tasks. */
  readonly draining: AbortSignal;
  /** Sets the limits of the handle, unless that is done. */
  readonly ensureLimits: (options: OrderingOptions) => Promise<void>;
}

interface Wish {
  readonly agent: AgentId | undefined;
  readonly leaseMs: number;
  readonly wait: boolean;
  readonly signal: AbortSignal;
  readonly withinMs: number;
}

interface Taken {
  readonly record: TaskRecord;
  readonly lease: Lease;
  readonly isFull: boolean;
}

export class Taker<Input, Result> {
  readonly #tools: CoordinationTools;
  readonly #fields: QueueFields;
  readonly #parts: TakerParts;

  constructor(parts: TakerParts) {
    this.#tools = parts.tools;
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
    const { tools, held, draining } = this.#parts;
    const until = tools.clock.now() + (timeoutMs ?? Number.POSITIVE_INFINITY);
    for (let withinMs = timeoutMs ?? until; withinMs > 0; withinMs = until - tools.clock.now()) {
      const taken = await this.#await({ agent, leaseMs, wait, signal, withinMs });
      if (taken === undefined) break;
      const { promise, resolve } = Promise.withResolvers<void>();
      const onEnd = (ended: HeldTask): void => {
        held.delete(ended);
        resolve();
      };
      const task = new HeldTask<Input, Result>({
        tools,
        queue: this.#fields.queue,
        ...taken,
        leaseMs,
        draining,
        onEnd,
      });
      held.set(task as HeldTask, timeoutMs === undefined ? promise : undefined);
      if (task.isPrepared || (await task.prepare(signal))) return task;
    }
    return undefined;
  }

  /** Reports an error of background work. A lost task is not an error: another worker continues it. */
  onError(error: unknown): void {
    if (!isExpected(error) && !isQuorateError(error, 'GRANT_LOST'))
      this.#tools.onError(error, `tasks of '${this.#fields.queue}'`);
  }

  async #await(wish: Wish): Promise<Taken | undefined> {
    const { agent, wait, signal, withinMs } = wish;
    const { client, clock } = this.#tools;
    const { queue } = this.#fields;
    const id = newId(this.#tools);
    const until = clock.now() + withinMs;
    let late: Error | undefined;
    const error = (): Error => {
      late = new Error('There was no task in time.');
      return late;
    };
    try {
      let taken = await client.retry((within) => this.#ask(id, wish, within), { signal, withinMs, isPatient: true });
      if (taken === undefined && !wait) return undefined;
      taken ??= await client.until({
        topic: readyOf(queue),
        isReason: (payload) => {
          const event = understood(readyEvent, payload);
          return event.id === id || (event.for !== undefined && agent !== undefined && this.#meets(agent, event.for));
        },
        everyMs: askAgainMs,
        read: (over) => this.#ask(id, wish, { signal: over }),
        signal,
        deadline: withinMs === Number.POSITIVE_INFINITY ? undefined : { afterMs: until - clock.now(), error },
      });
      signal.throwIfAborted();
      return taken;
    } catch (thrown) {
      // The validators may have just assigned a task to this worker.
      client.repeat({ kind: 'tasks.leave', queue, id }).catch((failed: unknown) => this.onError(failed));
      if (late !== undefined && thrown === late) return undefined;
      throw thrown;
    }
  }

  async #ask(id: string, wish: Wish, within: OrderingOptions, isAgain = false): Promise<Taken | undefined> {
    const { client, clock, epoch } = this.#tools;
    const { agent, leaseMs, wait } = wish;
    await this.#parts.ensureLimits(within);
    const extra = await inFull(client, within);
    const fits = agent === undefined ? [] : await this.#criteriaFor(agent, within);
    const lease = leaseFromNow(clock, leaseMs);
    const waitMs = wait ? maxWaitMs : 0;
    const command = { kind: 'tasks.take', ...this.#fields, id, agent, fits, leaseMs, waitMs, epoch, ...extra };
    const answer = await client.submit(command, within);
    // The store is so full that it admits nobody to the wait list. The worker can still poll.
    if (wait && !answer.ok && answer.code === 'LIMIT_EXCEEDED') return this.#ask(id, { ...wish, wait: false }, within);
    const record = accepted(answer, sentences);
    if (record === undefined) return undefined;
    // The reply was slow. Repeating the command renews the lease, or reveals that the task is lost.
    if (!isAgain && clock.now() - lease.beganAt > leaseMs / 2) return this.#ask(id, wish, within, true);
    return { record: understood(taskRecord, record), lease, isFull: extra.full === true };
  }

  /** Returns the criteria of ready tasks that this agent meets, starting with those whose tasks are next in line. */
  async #criteriaFor(agent: AgentId, within: OrderingOptions): Promise<Uint8Array[]> {
    const query = { kind: 'tasks.criteria', queue: this.#fields.queue };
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
}
