/**
 * An answer belongs to one question. LangGraph gives a `resume` to whichever interrupt comes next, and so an answer
 * could reach a question that nobody saw, in three ways:
 *
 * - The call is repeated. So an answer with a `run_id` leaves a receipt, and is ignored once the thread has moved on.
 * - It stays among the writes of its checkpoint, where a later call finds it. So it is hidden once the thread has moved on.
 * - It names the first interrupt of a node, whose id LangGraph accepts for the later ones too. So that id is dropped.
 *
 * LangGraph tells a checkpointer of an answer only as it runs the node. But first it adds the answer to the list of
 * writes that it got from `getTuple`, and that is where this steps in.
 */

import { isDeepStrictEqual } from 'node:util';
import type { RunnableConfig } from '@langchain/core/runnables';
import {
  type CheckpointPendingWrite,
  type CheckpointTuple,
  INTERRUPT,
  type PendingWrite,
  RESUME,
} from '@langchain/langgraph-checkpoint';
import { LRUCache } from 'lru-cache';
import { ignorePromise } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { digest } from '../rows.ts';
import type { Saved, TaskRow, Thread } from './thread.ts';
import type { Threads } from './threads.ts';

/** The task under which LangGraph stores what a `Command` says. */
export const caller = '00000000-0000-0000-0000-000000000000';
/** Where LangGraph keeps the answers that name their interrupts, in `configurable`. */
const byId = '__pregel_resume_map';
/** Beyond this it is no retry, but a loop that answers all its questions under one `run_id`, and would never end. */
const maxRepeats = 100;

type Writes = CheckpointPendingWrite[];

/**
 * Returns the `run_id` of `metadata`, unless LangGraph has copied it there from `configurable`, where applications keep
 * ids of their own. A copy comes after that of `thread_id`.
 */
export function runIdOf({ metadata = {}, configurable }: RunnableConfig): unknown {
  const names = Object.keys(metadata);
  const isCopy =
    metadata['run_id'] === configurable?.['run_id'] && names.indexOf('run_id') > names.indexOf('thread_id');
  return isCopy ? undefined : metadata['run_id'];
}

/** Returns what a task's row notes about its questions, once it has `writes`, of which `added` have just come. */
export function questionsAfter(
  row: TaskRow | undefined,
  version: number,
  writes: TaskRow['writes'],
  added: readonly PendingWrite[],
): Pick<TaskRow, 'askedAt' | 'firstIds'> {
  const isSame = row !== undefined && isDeepStrictEqual(dialogueIn(row.writes), dialogueIn(writes));
  const asked = writes.some(([, channel]) => channel === RESUME) ? [] : added.filter(([name]) => name === INTERRUPT);
  const ids = asked.flatMap(([, value]) => value as { id?: string } | undefined).flatMap((one) => one?.id ?? []);
  return { askedAt: isSame ? (row.askedAt ?? version) : undefined, firstIds: ids.length > 0 ? ids : row?.firstIds };
}

export class Answers {
  readonly #threads: Threads;
  /** The writes of receipts, by thread and run. One that failed stays, so that its call stores nothing more. */
  readonly #receipts = new LRUCache<string, Promise<unknown>>({ max: 1000 });
  readonly #repeats = new LRUCache<string, number>({ max: 1000 });
  /** The `metadata` of the calls whose command is ignored. Each call has an object of its own. */
  readonly #ignored = new WeakSet<object>();

  constructor(threads: Threads) {
    this.#threads = threads;
  }

  begin(threadId: string, config: RunnableConfig): void {
    if (!config.configurable?.['checkpoint_ns']) this.#receipts.delete(callOf(threadId, config));
  }

  /** Resolves when the receipt of this call is stored, if it has one. Nothing that follows from an answer comes before. */
  async receipt(threadId: string, config: RunnableConfig): Promise<void> {
    await this.#receipts.get(callOf(threadId, config));
  }

  isRepeat({ metadata }: RunnableConfig): boolean {
    return metadata !== undefined && this.#ignored.has(metadata);
  }

  /** Returns the tuple from which a call with `config` may continue. */
  async guard(thread: Thread, saved: Saved, config: RunnableConfig, tuple: CheckpointTuple): Promise<CheckpointTuple> {
    const runId = runIdOf(config);
    // Earlier releases stored the copy too, with which LangGraph would drop every input.
    if (runId === undefined && config.metadata?.['run_id'] !== undefined && tuple.metadata !== undefined) {
      Reflect.deleteProperty(tuple.metadata, 'run_id');
    }
    const isNewest = !config.configurable?.['checkpoint_id'];
    const given = saved.tasks.find((row) => row.task === caller && hasAnswer(row));
    const isUsed = isNewest && given !== undefined && (await hasMoved(thread, saved, given.askedAt ?? given.version));
    const stored = (tuple.pendingWrites ?? []).filter((write) => !(isUsed && isAnswer(write)));
    const answered = isNewest ? saved.tasks.filter(hasAnswer).flatMap(({ firstIds }) => firstIds ?? []) : [];
    // A subgraph inherits its answers from the graph around it.
    if (saved.row.namespace !== '') dropIds(config, answered);
    if (saved.row.namespace !== '' || (runId === undefined && answered.length === 0)) {
      return { ...tuple, pendingWrites: stored };
    }
    const isSpent = runId === undefined ? () => false : await this.#judge(thread, saved, config);
    let isRepeat: boolean | undefined;
    const replace = (write: CheckpointPendingWrite): Writes | undefined => {
      if (isRepeat === undefined) {
        const named: unknown = config.configurable?.[byId];
        if (named !== undefined || isAnswer(write)) isRepeat = isSpent(named ?? write[2]);
        dropIds(config, answered);
      }
      if (!isRepeat || write[0] !== caller) return undefined;
      // The call goes on as one without a command does.
      this.#ignored.add(config.metadata as object);
      return stored.filter(([task]) => task === caller);
    };
    return { ...tuple, pendingWrites: intercepted([...stored], replace) };
  }

  /** Returns a function that tells at once whether this run's answer has been used, and writes the receipt of a new one. */
  async #judge(thread: Thread, saved: Saved, config: RunnableConfig): Promise<(answer: unknown) => boolean> {
    const call = callOf(thread.id, config);
    const prefix = `a/${digest(call)}/`;
    const spent = new Set<string>();
    for await (const { key, version } of thread.rows().entries({ prefix: thread.prefix + prefix })) {
      if (await hasMoved(thread, saved, version)) spent.add(key);
    }
    return (answer) => {
      const name = prefix + digest(textOf(answer));
      const key = thread.prefix + name;
      if (!spent.has(key)) {
        const written = this.#threads.write(thread.id, (now) => now.rows().compareAndSet(now.prefix + name, 0, true));
        // The call's next write reports a failure.
        ignorePromise(written);
        this.#receipts.set(call, written);
        return false;
      }
      const repeats = (this.#repeats.get(key) ?? 0) + 1;
      this.#repeats.set(key, repeats);
      if (repeats <= maxRepeats) return true;
      throw new QuorateError(
        'CONFLICT',
        `The thread '${thread.id}' has used this answer already, and ignored it ${maxRepeats} times since. Give each answer a metadata.run_id of its own.`,
      );
    };
  }
}

const callOf = (threadId: string, config: RunnableConfig): string => textOf([threadId, runIdOf(config)]);
const isAnswer = ([task, channel]: CheckpointPendingWrite): boolean => task === caller && channel === RESUME;
const hasAnswer = ({ writes }: TaskRow): boolean => writes.some(([, channel]) => channel === RESUME);

const dialogueIn = (writes: TaskRow['writes']): unknown[] =>
  writes
    .filter(([, channel]) => channel === INTERRUPT || channel === RESUME)
    .map(([, , [, content]]) => (typeof content === 'string' ? content : Buffer.from(content)));

/** Tells whether, after `version` of the map, any namespace got a checkpoint, or a node asked or took an answer. */
async function hasMoved(thread: Thread, saved: Saved, version: number): Promise<boolean> {
  // An answer that names its interrupt is stored under that id, which has no dashes.
  const isNode = ({ task }: TaskRow): boolean => task !== caller && task.includes('-');
  const isLater = (one: Saved): boolean =>
    one.version > version ||
    one.tasks.some((row) => isNode(row) && dialogueIn(row.writes).length > 0 && (row.askedAt ?? row.version) > version);
  return isLater(saved) || thread.hasNewest(isLater);
}

function dropIds({ configurable }: RunnableConfig, ids: readonly string[]): void {
  if (configurable?.[byId] === undefined || ids.length === 0) return;
  configurable[byId] = Object.fromEntries(Object.entries(configurable[byId]).filter(([id]) => !ids.includes(id)));
}

/** Shows `replace` what is pushed to this list, and to those filtered from it. It may name the task's writes instead. */
function intercepted(writes: Writes, replace: (write: CheckpointPendingWrite) => Writes | undefined): Writes {
  const filter = (test: (write: CheckpointPendingWrite) => boolean): Writes =>
    intercepted([...writes].filter(test), replace);
  const push = (...added: Writes): number => {
    for (const write of added) {
      const instead = replace(write);
      if (instead === undefined) writes[writes.length] = write;
      else writes.splice(0, writes.length, ...filter(([task]) => task !== write[0]), ...instead);
    }
    return writes.length;
  };
  return Object.defineProperties(writes, { filter: { value: filter }, push: { value: push } });
}

/** JSON that is the same for equal values, whatever they contain. */
function textOf(value: unknown): string {
  const seen = new Set<unknown>();
  return JSON.stringify([value], (_, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`;
    if (typeof part !== 'object' || part === null) return part;
    if (seen.has(part)) return '[seen]';
    seen.add(part);
    return part instanceof Map || part instanceof Set ? [...part] : part;
  });
}
