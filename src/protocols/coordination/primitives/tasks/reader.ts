/** Reads the tasks of one queue. Large inputs and results are fetched one task at a time, as the caller advances. */
import { keepNewest } from '../../../../base/collections/maps.ts';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import { endsNormally } from '../../../../base/runtime/closable.ts';
import { reviveThrown } from '../../../../base/thrown.ts';
import type { OrderingOptions, ReadOptions } from '../../../store/options.ts';
import type { CommandClient } from '../../../store/store.ts';
import { decodeStored, isReleased, parseReply } from '../../../store/store.ts';
import { changeEvent, changesOf, groupsPage, type TaskRecord, taskPage, taskRecord } from './commands.ts';
import { accepted } from './refusals.ts';
import { askAgainMs, errorOf, infoOf } from './replies.ts';
import type { TaskGroupStatus, TaskInfo, Tasks } from './tasks.ts';

/** For how many tasks a handle remembers the question that it has read. */
const maxSeen = 10_000;

export class TaskReader<Input, Result> {
  readonly #client: CommandClient;
  readonly #queue: string;
  /** The id of the question that each task had when this handle's user last read it, oldest first. */
  readonly seen = new Map<string, string>();

  constructor(client: CommandClient, queue: string) {
    this.#client = client;
    this.#queue = queue;
  }

  get(key: string, options: ReadOptions | undefined): Promise<TaskInfo<Input, Result> | undefined> {
    return this.#read(key, options, async (record) => record && this.#shown(await this.#loaded(record, options)));
  }

  result(key: string, { signal, timeoutMs: afterMs }: OrderingOptions): Promise<Result> {
    const queue = this.#queue;
    const late = (): Error =>
      new QuorateError(
        'TIMED_OUT',
        `Task '${key}' has not ended within ${duration(afterMs ?? 0)}. It stays in '${queue}'. Raise timeoutMs, or check that the queue has a worker.`,
        { key, afterMs },
      );
    let readVersion = Number.POSITIVE_INFINITY;
    let told: readonly [version: number, result: Uint8Array] | undefined;
    const ended = this.#client.until({
      topic: changesOf(queue),
      key,
      everyMs: askAgainMs,
      needsArchive: true,
      signal,
      deadline: afterMs === undefined ? undefined : { afterMs, error: late },
      isReason: (payload) => {
        const { open, done } = parseReply(changeEvent, payload);
        told = done;
        return open !== true;
      },
      read: async (over) => {
        // An event from before the first read may be about an earlier task with this key.
        if (told !== undefined && told[0] > readVersion) return { result: decodeStored<Result>(told[1]) };
        return this.#read(key, { signal: over }, (record) => {
          readVersion = record?.version ?? readVersion;
          return this.#outcome(key, record, over);
        });
      },
    });
    return ended.then(({ result }) => result);
  }

  async *list(options: NonNullable<Parameters<Tasks['list']>[0]>): AsyncGenerator<TaskInfo<Input, Result>, void> {
    const { state, largeValues = true, ...rest } = options;
    const query = { kind: 'tasks.page', queue: this.#queue, state, full: true };
    const yielded = new NumberSet();
    for await (const { tasks } of this.#client.pages(query, taskPage, ({ next }) => next, rest)) {
      // A task that changes during the listing appears again on a later page.
      for (const record of tasks.filter(({ number }) => yielded.add(number))) {
        const info = largeValues ? await this.#listed(record, rest) : withoutLargeValues<Input, Result>(record);
        if (info !== undefined) yield this.#shown(info);
      }
    }
  }

  async *groups(options: ReadOptions | undefined): AsyncGenerator<TaskGroupStatus, void> {
    const query = { kind: 'tasks.groups', queue: this.#queue };
    for await (const { groups } of this.#client.pages(query, groupsPage, ({ next }) => next, options))
      for (const { group, heldBack, ...rest } of groups) yield { group: group || undefined, ...rest, heldBack };
  }

  #shown(info: TaskInfo<Input, Result>): TaskInfo<Input, Result> {
    const { key, questionId } = info;
    if (questionId !== undefined) keepNewest(this.seen, key, questionId, maxSeen);
    return info;
  }

  async *watch(signal: AbortSignal | undefined): AsyncGenerator<TaskInfo<Input, Result>, void> {
    const client = this.#client;
    let after = 0;
    const pages = client.watch({
      topic: changesOf(this.#queue),
      read: async (over) => {
        const query = { kind: 'tasks.page', queue: this.#queue, after, full: true };
        const answer = await client.query(query, { signal: over });
        return parseReply(taskPage, accepted(answer));
      },
      isNews: ({ tasks }) => tasks.length > 0,
      signal,
    });
    // A watch outlasts times without validators.
    const retrying = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
    try {
      for await (const { tasks } of pages) {
        for (const record of tasks) {
          after = record.version;
          const info = await client.retry((within) => this.#listed(record, within), retrying);
          if (info !== undefined) yield this.#shown(info);
        }
      }
    } catch (error) {
      if (!endsNormally(error, signal)) throw error;
    }
  }

  /** Reads a task, and again if it was removed before `use` had fetched its values. */
  async #read<T>(
    key: string,
    options: ReadOptions | undefined,
    use: (record: TaskRecord | undefined) => Promise<T>,
  ): Promise<T> {
    for (let released: number | undefined, within = options; ; within = { ...options, consistency: 'linearizable' }) {
      const query = { kind: 'tasks.get', queue: this.#queue, key, full: true };
      const found = accepted(await this.#client.query(query, within));
      const record = found === undefined ? undefined : parseReply(taskRecord, found);
      try {
        return await use(record);
      } catch (error) {
        if (!isReleased(error) || record?.version === released) throw error;
        released = record?.version;
      }
    }
  }

  /** Returns undefined while the task is open. */
  async #outcome(
    key: string,
    record: TaskRecord | undefined,
    signal: AbortSignal,
  ): Promise<{ result: Result } | undefined> {
    if (record === undefined) {
      const text = `There is no task '${key}' in '${this.#queue}'. Check the key. Tasks that are done are kept for a day, unless the queue's keepDoneMs says otherwise.`;
      throw new QuorateError('NOT_FOUND', text, { key });
    }
    const { state, result } = record;
    if (result !== undefined) return { result: await this.#client.loadValue<Result>(result, { signal }) };
    if (state !== 'failed' && state !== 'cancelled') return undefined;
    const error = errorOf(record);
    const why = `${state === 'failed' ? 'failed' : 'was cancelled'}${error === undefined ? '.' : `: ${error}`}`;
    const failure = state === 'failed' ? infoOf(record).failure : undefined;
    const cause = failure && { cause: reviveThrown(failure) };
    throw new QuorateError('HANDLER_FAILED', `Task '${key}' ${why}`, { key, state, error }, cause);
  }

  /** Returns undefined for a task that has been removed meanwhile. */
  async #listed(record: TaskRecord, options: OrderingOptions): Promise<TaskInfo<Input, Result> | undefined> {
    try {
      return await this.#loaded(record, options);
    } catch (error) {
      if (isReleased(error)) return undefined;
      // The validators do not read large values. So a malicious node can store one that would end every list.
      if (isQuorateError(error, 'WRONG_VERSION')) return withoutLargeValues(record);
      throw error;
    }
  }

  async #loaded(record: TaskRecord, options: OrderingOptions | undefined): Promise<TaskInfo<Input, Result>> {
    let info = infoOf<Input, Result>(record);
    for (const field of ['input', 'result'] as const) {
      const stored = record[field];
      if (stored !== undefined && referenceIn(stored) !== undefined)
        info = { ...info, [field]: await this.#client.loadValue(stored, options) };
    }
    return info;
  }
}

function withoutLargeValues<Input, Result>(record: TaskRecord): TaskInfo<Input, Result> {
  const [input, result] = [record.input, record.result].map((stored) => stored && referenceIn(stored)?.bytes);
  const omittedBytes = (input ?? 0) + (result ?? 0);
  return { ...infoOf<Input, Result>(record), ...(omittedBytes > 0 && { omittedBytes }) };
}

/** Holds millions of numbers that are close to each other, in a few bits each. */
class NumberSet {
  readonly #words = new Map<number, number>();

  /** Returns false if the number was there already. */
  add(number: number): boolean {
    const [at, bit] = [Math.floor(number / 30), 1 << (number % 30)];
    const word = this.#words.get(at) ?? 0;
    this.#words.set(at, word | bit);
    return (word & bit) === 0;
  }
}
