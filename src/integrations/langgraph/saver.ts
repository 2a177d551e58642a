/** LangGraph's checkpointer. A checkpoint is one row, written after the values that it names, so it is whole or absent. */

import type { RunnableConfig } from '@langchain/core/runnables';
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointTuple,
  type DeltaChannelHistory,
  getCheckpointId,
  INTERRUPT,
  type PendingWrite,
  type SerializerProtocol,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint';
import { LRUCache } from 'lru-cache';
import { whenSettled } from '../../base/catching.ts';
import { invalid, refuseUnknown } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { type MeshOfMaps, mapsOf } from '../homed-maps.ts';
import { checkMesh, update } from '../rows.ts';
import { Answers, caller, questionsAfter, runIdOf } from './answers.ts';
import { checkOrder, waitForClock } from './clocks.ts';
import { checkKeep, hasEarlierWriter, prune } from './prune.ts';
import { configOf, kindOf, noHistories, Reader } from './reader.ts';
import { deltaChannelsOf } from './retention.ts';
import { type CheckpointRow, idsIn, type Saved, type Stored, type TaskRow, type Thread } from './thread.ts';
import { Threads } from './threads.ts';
import type { Draft } from './values.ts';

export interface MeshSaverOptions {
  /** The map that holds the threads. Checkpointers with different names share none. Default `langgraph.checkpoints`. */
  readonly name?: string | undefined;
  /**
   * Keeps each thread in the home that begins its id, as in `shop-7/ada`. It goes on there while that home is cut off,
   * and other nodes reach it while they have a link. An id gets `NOT_FOUND` unless `mesh.homes.list()` has its home,
   * and what reads all threads asks each of those. Threads that were stored without this option stay with a
   * checkpointer that lacks it.
   */
  readonly home?: 'byKey' | undefined;
  /** Turns values into bytes. Default: LangGraph's own serializer. */
  readonly serde?: SerializerProtocol | undefined;
  /**
   * Prunes threads to this many checkpoints while they run, every `keep` steps but at most every 20. Default: never. A
   * turn of a graph with one node makes three checkpoints.
   */
  readonly keep?: number | undefined;
}

export interface PruneOptions {
  /** How many of the newest checkpoints stay. Default: the checkpointer's `keep`, or else 1. */
  readonly keep?: number | undefined;
}

type Serialized = readonly [type: string, bytes: Uint8Array];
type Parent = Pick<CheckpointRow, 'channels' | 'depth'>;

/** Pruning reads the whole thread, and the next checkpoint stores its values whole. */
const minStepsBetweenPrunings = 20;
/** Up to this size a channel's value is repeated in each checkpoint: its id would be little shorter. */
const inlineChannelBytes = 128;
/** Up to this size a task's write is not compared with earlier values. */
const inlineWriteBytes = 2048;

/**
 * Keeps LangGraph's checkpoints on the validators of a mesh, so that any process continues any thread.
 *
 * @remarks
 * It passes `@langchain/langgraph-checkpoint-validation`. A checkpoint appears whole or not at all, and stores only the
 * bytes that differ from earlier values of its thread. Delta channels work. Ids may be any text, and a channel can hold
 * as much as a map entry. Long threads still get slower, because LangGraph encodes all messages in each turn.
 *
 * An answer that is sent again never reaches the next interrupt if it has the same `metadata.run_id`, or names its
 * interrupt's id. The call then continues the graph, and returns the open question. A `run_id` in `configurable` has no
 * such effect. Without a `run_id`, continue after a crash with `graph.invoke(null, config)`.
 *
 * LangGraph orders checkpoints by time. A host whose clock is up to 5 s behind the thread's last checkpoint waits.
 * Beyond that, its turn fails with `CONFLICT`.
 *
 * @example
 * const graph = builder.compile({ checkpointer: new MeshSaver(mesh) });
 */
export class MeshSaver extends BaseCheckpointSaver {
  readonly #threads: Threads;
  readonly #answers: Answers;
  readonly #reader = new Reader(this);
  readonly #keep: number | undefined;
  /** The checkpoints that are likely to become parents. */
  readonly #parents = new LRUCache<string, Parent>({ max: 1000 });
  /** The last write in progress of each task. */
  readonly #writing = new Map<string, Promise<void>>();
  /** The threads that are being pruned because of `keep`. */
  readonly #pruning = new Set<string>();

  constructor(mesh: MeshOfMaps, options?: MeshSaverOptions) {
    super(options?.serde);
    checkMesh('MeshSaver', mesh);
    refuseUnknown('MeshSaver', options, { name: true, home: true, serde: true, keep: true });
    this.#keep = checkKeep('Cannot create a MeshSaver', options?.keep);
    this.#threads = new Threads(mapsOf('MeshSaver', mesh, options?.name ?? 'langgraph.checkpoints', options?.home));
    this.#answers = new Answers(this.#threads);
  }

  override async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    if (config.configurable?.['thread_id'] === undefined) return undefined;
    const { threadId, namespace, id } = placeOf(config);
    this.#answers.begin(threadId, config);
    return this.#threads.read(threadId, async (thread) => {
      // A run that does not find its checkpoint would replace the thread's state by an empty one.
      const isRun = config.recursionLimit !== undefined;
      if (isRun && id !== undefined && thread.isPruned(namespace, id)) throw prunedAway(threadId, id);
      const saved = await thread.find(namespace, id);
      if (saved === undefined) return undefined;
      await waitForClock(saved.row.time);
      return this.#answers.guard(thread, saved, config, await this.#tuple(thread, saved));
    });
  }

  /** Yields the checkpoints of each thread, newest first across its namespaces, and decodes them as you iterate. */
  override async *list(config: RunnableConfig, options?: CheckpointListOptions): AsyncGenerator<CheckpointTuple> {
    const namespace: string | undefined = config.configurable?.['checkpoint_ns'];
    const only = getCheckpointId(config) || undefined;
    const before = (options?.before && getCheckpointId(options.before)) || undefined;
    let left = options?.limit ?? Number.POSITIVE_INFINITY;
    if (left <= 0) return;
    // A replay asks what a subgraph remembered at that time, and would take no answer for an empty memory.
    const replayed = config.configurable?.['__pregel_replay_state'] ? before : undefined;
    for await (const thread of this.#threadsOf(config)) {
      if (replayed !== undefined && thread.isPruned(namespace ?? '', replayed)) throw prunedAway(thread.id, replayed);
      for await (const saved of namespace === undefined
        ? await thread.readAll()
        : thread.read(namespace, only ?? before)) {
        const { row } = saved;
        if (only !== undefined && row.id < only) break;
        if ((only !== undefined && row.id !== only) || (before !== undefined && row.id >= before)) continue;
        if (thread.isPruned(row.namespace, row.id) || !(await this.#reader.matches(thread, row, options?.filter)))
          continue;
        const tuple = await this.#threads.read(thread.id, async (now) => {
          if (now.life !== thread.life) return undefined;
          const present =
            now.fence.generation === thread.fence.generation ? saved : await now.find(row.namespace, row.id);
          return present && this.#tuple(now, present);
        });
        if (tuple === undefined) continue;
        yield tuple;
        if (--left <= 0) return;
      }
    }
  }

  override async put(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<RunnableConfig> {
    const { threadId, namespace, id: parent } = placeOf(config);
    const { id, ts: time, channel_values: values, channel_versions: versions } = checkpoint;
    checkOrder(parent, id);
    // Of the channels that have versions, a first checkpoint has only the new ones, unless it is the copy of another.
    const hasAll = parent !== undefined || metadata.source === 'fork';
    const names = Object.keys(values).filter(
      (name) => hasAll || Object.hasOwn(newVersions, name) || !Object.hasOwn(versions, name),
    );
    // LangGraph continues a run, and drops the input, if it is invoked with the `run_id` of the newest checkpoint.
    const runId = runIdOf(config);
    const answered = this.#writing.get(laneOf(threadId));
    // Before the first wait, because the graph runs on and may change these objects.
    const [bare, about, changed] = await Promise.all([
      this.#dump({ ...checkpoint, channel_values: {} }),
      this.#dump(runId === undefined ? metadata : { ...metadata, run_id: runId }),
      Promise.all(names.map((name) => (Object.hasOwn(newVersions, name) ? this.#dump(values[name]) : undefined))),
    ]);
    await whenSettled(answered);
    await this.#answers.receipt(threadId, config);
    const needsHistory = parent !== undefined && deltaChannelsOf(metadata).length > 0;
    const depth = await this.#threads.write(threadId, async (thread) => {
      if (parent !== undefined && thread.isPruned(namespace, parent)) {
        const isCopy = metadata.source === 'fork' && (await thread.hasChild(namespace, parent, names));
        if (!isCopy) throw prunedAway(threadId, parent);
      }
      const inherited =
        parent === undefined ? { channels: [], depth: 0 } : await this.#parentAt(thread, namespace, parent);
      const drafts: Draft[] = [];
      const channels = await Promise.all(
        names.map(async (name, index) => {
          const [, version, old] = inherited?.channels.find(([other]) => other === name) ?? [];
          const isUsable = old !== undefined && idsIn([old]).every((value) => thread.values.isCurrent(value));
          if (!changed[index] && isUsable && version === versions[name]) return [name, version, old] as const;
          const value = changed[index] ?? (await this.#dump(values[name]));
          const stored = await draft(thread, drafts, kindOf(namespace, name), value, inlineChannelBytes, old);
          return [name, versions[name], stored] as const;
        }),
      );
      const key = thread.key(namespace, id);
      const depth = (inherited?.depth ?? -1) + 1;
      const row = { id, namespace, parent, time, depth, checkpoint: bare, metadata: about, channels };
      const needs = {
        values: idsIn(channels.map(([, , stored]) => stored)),
        parent: needsHistory ? thread.key(namespace, parent) : undefined,
      };
      await thread.commit(drafts, needs, () => thread.rows<CheckpointRow>().set(key, row));
      this.#parents.set(key, { channels, depth });
      return depth;
    });
    await this.#pruneIfDue(threadId, depth);
    return configOf(threadId, namespace, id);
  }

  /** Stores all of the writes or none. Of two with one index the first stays, except for errors, interrupts and resumes. */
  override async putWrites(config: RunnableConfig, writes: PendingWrite[], task: string, path = ''): Promise<void> {
    const { threadId, namespace, id } = placeOf(config);
    if (id === undefined) throw invalid('Cannot store writes', { 'configurable.checkpoint_id': 'must be given' });
    if (task === caller && this.#answers.isRepeat(config)) return;
    const lane = task === caller ? laneOf(threadId) : laneOf(threadId, namespace, id, task);
    const dumped = Promise.all(writes.map(async ([channel, value]) => [channel, await this.#dump(value)] as const));
    // LangGraph does not wait between the calls for one task, nor for the caller's answer, and their order matters.
    const earlier = [this.#writing.get(lane), this.#writing.get(laneOf(threadId))];
    // A question shows that the answer before it was used, so the result of that is stored first.
    if (writes.some(([channel]) => channel === INTERRUPT)) {
      const siblings = laneOf(threadId, namespace, id).slice(0, -1);
      for (const [other, write] of this.#writing) if (other.startsWith(siblings)) earlier.push(write);
    }
    const written = Promise.allSettled([...earlier, dumped]).then(async () => {
      const values = await dumped;
      await this.#answers.receipt(threadId, config);
      await this.#threads.write(threadId, async (thread) => {
        const drafts: Draft[] = [];
        const added = await Promise.all(
          values.map(async ([channel, value], at) => {
            const stored = await draft(thread, drafts, `write ${channel}`, value, inlineWriteBytes);
            const index = Object.hasOwn(WRITES_IDX_MAP, channel) ? (WRITES_IDX_MAP[channel] as number) : at;
            return [index, channel, stored, path] as const;
          }),
        );
        const change = (row: TaskRow | undefined, version: number): TaskRow => {
          const all = merged(row, added);
          return { task, writes: all, time: Date.now(), ...questionsAfter(row, version, all, writes) };
        };
        const needs = { values: idsIn(added.map(([, , stored]) => stored)), parent: undefined };
        await thread.commit(drafts, needs, () =>
          update(thread.rows<TaskRow>(), thread.key(namespace, id, task), change),
        );
      });
    });
    this.#writing.set(lane, written);
    try {
      await written;
    } finally {
      if (this.#writing.get(lane) === written) this.#writing.delete(lane);
    }
  }

  /**
   * Deletes a thread with its subgraphs, also when the storage is full. It vanishes at once, and its space is free when
   * this resolves. If a graph is running on it, the next checkpoint starts the thread again.
   */
  override async deleteThread(threadId: string): Promise<void> {
    await this.#threads.delete(threadIdOf(threadId));
  }

  /**
   * Deletes the threads in which nothing was written for `idleMs`, nor in their subgraphs, and resolves with their
   * number. Also finishes deletions that a crash cut short.
   */
  async deleteIdleThreads(idleMs: number): Promise<number> {
    if (typeof idleMs !== 'number' || !(idleMs >= 0)) {
      throw invalid('Cannot delete idle threads', { idleMs: 'must be a number of milliseconds, 0 or more' });
    }
    let count = 0;
    for await (const thread of this.#threads.all()) {
      const since = Date.now() - idleMs;
      const isRecent = ({ row, tasks }: Saved): boolean =>
        Date.parse(row.time) > since || tasks.some(({ time = 0 }) => time > since);
      const root = await thread.find('');
      if ((root ? isRecent(root) : thread.createdAt > since) || (await thread.hasNewest(isRecent))) continue;
      await this.#threads.delete(thread.id);
      count++;
    }
    await this.#threads.sweepAll();
    return count;
  }

  /**
   * Removes all but the newest checkpoints of these threads and their subgraphs, and resolves with how many it removed.
   * Graphs may be running on them.
   *
   * @remarks
   * The state stays whole, so trim the messages too if they should not grow. Kept checkpoints retain their pending
   * writes and interrupts. A subgraph keeps its newest `keep` as long as the checkpoint that called it stays, or always
   * with `checkpointer: true`. A delta channel keeps its last snapshot and the checkpoints since, which are not listed.
   * The latest 256 answers to interrupts are still recognized when they are sent again.
   *
   * A run or edit that starts from a pruned checkpoint fails with `NOT_FOUND`. What a crash leaves behind goes with the
   * next pruning. If storage is full and pruning cannot free room for one small entry, it fails with `LIMIT_EXCEEDED`:
   * delete a thread first.
   *
   * @example
   * await saver.prune(['chat-1'], { keep: 10 });
   */
  async prune(threadIds: readonly string[], options?: PruneOptions): Promise<number> {
    if (!Array.isArray(threadIds)) throw invalid('Cannot prune', { threadIds: "must be a list, such as ['chat-1']" });
    const keep = this.#keepIn(options);
    let count = 0;
    for (const id of threadIds.map(threadIdOf)) count += await prune(this.#threads, this.#reader, id, keep);
    return count;
  }

  /** Does what `prune` does, for every thread. */
  async pruneAll(options?: PruneOptions): Promise<number> {
    const keep = this.#keepIn(options);
    let count = 0;
    for await (const { id } of this.#threads.all()) count += await prune(this.#threads, this.#reader, id, keep);
    return count;
  }

  override async getDeltaChannelHistory(options: {
    config: RunnableConfig;
    channels: string[];
  }): Promise<Record<string, DeltaChannelHistory>> {
    const { threadId, namespace, id } = placeOf(options.config);
    const found = await this.#threads.read(threadId, async (thread) => {
      if (id !== undefined && thread.isPruned(namespace, id)) throw prunedAway(threadId, id);
      return this.#reader.histories(thread, await thread.find(namespace, id), options.channels);
    });
    return found ?? noHistories(options.channels);
  }

  #keepIn(options: PruneOptions | undefined): number {
    refuseUnknown('prune', options, { keep: true });
    return checkKeep('Cannot prune', options?.keep) ?? this.#keep ?? 1;
  }

  async #pruneIfDue(threadId: string, depth: number): Promise<void> {
    const keep = this.#keep;
    if (keep === undefined || depth % Math.max(keep, minStepsBetweenPrunings) !== 0 || this.#pruning.has(threadId))
      return;
    this.#pruning.add(threadId);
    try {
      if (await this.#threads.read(threadId, hasEarlierWriter)) return;
      await prune(this.#threads, this.#reader, threadId, keep);
    } finally {
      this.#pruning.delete(threadId);
    }
  }

  async *#threadsOf(config: RunnableConfig): AsyncGenerator<Thread, void> {
    const id: unknown = config.configurable?.['thread_id'];
    if (id === undefined) return yield* this.#threads.all();
    const thread = await this.#threads.find(threadIdOf(id));
    if (thread !== undefined) yield thread;
  }

  async #parentAt(thread: Thread, namespace: string, id: string): Promise<Parent | undefined> {
    const key = thread.key(namespace, id);
    return this.#parents.get(key) ?? (await thread.rows<CheckpointRow>().get(key))?.value;
  }

  #tuple(thread: Thread, saved: Saved): Promise<CheckpointTuple> {
    this.#parents.set(thread.key(saved.row.namespace, saved.row.id), saved.row);
    return this.#reader.tuple(thread, saved);
  }

  async #dump(value: unknown): Promise<Serialized> {
    const [type, bytes] = await this.serde.dumpsTyped(value);
    return [type, bytes === value ? new Uint8Array(bytes) : bytes];
  }
}

/** Returns what stands for a value in its row. If it needs a row of its own, adds that to `drafts`. */
async function draft(
  thread: Thread,
  drafts: Draft[],
  kind: string,
  value: Serialized,
  inline: number,
  old?: Stored,
): Promise<Stored> {
  const [type, bytes] = value;
  if (bytes.length <= inline) return value;
  const made = await thread.values.draft(kind, bytes, typeof old?.[1] === 'string' ? old[1] : undefined);
  drafts.push(made);
  return [type, made.id];
}

function merged(row: TaskRow | undefined, added: TaskRow['writes']): TaskRow['writes'] {
  const byIndex = new Map(row?.writes.map((write) => [write[0], write]));
  for (const write of added) if (write[0] < 0 || !byIndex.has(write[0])) byIndex.set(write[0], write);
  return [...byIndex.values()];
}

const laneOf = (...place: string[]): string => JSON.stringify(place);

const prunedAway = (threadId: string, id: string): QuorateError =>
  new QuorateError(
    'NOT_FOUND',
    `The state of the thread '${threadId}' at the checkpoint ${id} was pruned. Continue from a later one, or keep more checkpoints.`,
  );

function placeOf(config: RunnableConfig): { threadId: string; namespace: string; id: string | undefined } {
  return {
    threadId: threadIdOf(config.configurable?.['thread_id']),
    namespace: config.configurable?.['checkpoint_ns'] ?? '',
    id: getCheckpointId(config) || undefined,
  };
}

function threadIdOf(given: unknown): string {
  if ((typeof given === 'string' && given !== '') || Number.isFinite(given)) return String(given);
  throw invalid('MeshSaver cannot tell which thread is meant', {
    thread_id:
      "must be a string that is not empty, as in graph.invoke(input, { configurable: { thread_id: 'chat-1' } })",
  });
}
