/** LangGraph's checkpointer. A checkpoint is one row, written after the values that it names, so it is whole or absent. */
import { isDeepStrictEqual } from 'node:util';
import type { RunnableConfig } from '@langchain/core/runnables';
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  compareWritesSortKeys,
  type DeltaChannelHistory,
  getCheckpointId,
  maxChannelVersion,
  type PendingWrite,
  type SerializerProtocol,
  TASKS,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint';
import { LRUCache } from 'lru-cache';
import { invalid } from '../../base/checks/arguments.ts';
import { refuseUnknown } from '../../base/checks/known-names.ts';
import type { Mesh, StrongMap } from '../../index.ts';
import { checkMesh, update } from '../rows.ts';
import { checkOrder, outwait } from './clocks.ts';
import { type CheckpointRow, type Saved, type Stored, type TaskRow, type Thread, Threads } from './threads.ts';

export interface MeshSaverOptions {
  /** The map that holds the threads. Checkpointers with different names share none. Default `langgraph.checkpoints`. */
  readonly name?: string | undefined;
  /** Turns values into bytes. Default: LangGraph's own serializer. */
  readonly serde?: SerializerProtocol | undefined;
}

type Serialized = readonly [type: string, bytes: Uint8Array];

/** Up to this size a channel's value is repeated in each checkpoint: its id would be little shorter. */
const inlineChannelBytes = 128;
/** Up to this size a task's write is not compared with earlier values. */
const inlineWriteBytes = 2048;

/**
 * Keeps LangGraph's checkpoints on the validators of a mesh, so that any process continues any thread.
 *
 * @example
 * const graph = builder.compile({ checkpointer: new MeshSaver(mesh) });
 */
export class MeshSaver extends BaseCheckpointSaver {
  readonly #threads: Threads;
  readonly #checkpoints: StrongMap<CheckpointRow>;
  readonly #tasks: StrongMap<TaskRow>;
  /** The channels of checkpoints that are likely to become parents. */
  readonly #parents = new LRUCache<string, CheckpointRow['channels']>({ max: 1000 });
  /** The last write in progress of each task. */
  readonly #writing = new Map<string, Promise<void>>();

  constructor(mesh: Pick<Mesh, 'coordination'>, options?: MeshSaverOptions) {
    super(options?.serde);
    checkMesh('MeshSaver', mesh);
    refuseUnknown('MeshSaver', options, { name: true, serde: true });
    const name = options?.name ?? 'langgraph.checkpoints';
    this.#threads = new Threads(mesh, name);
    this.#checkpoints = mesh.coordination.map(name);
    this.#tasks = mesh.coordination.map(name);
  }

  override async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    if (config.configurable?.['thread_id'] === undefined) return undefined;
    const { threadId, namespace, id } = placeOf(config);
    return this.#threads.read(threadId, async (thread) => {
      const saved = await thread.find(namespace, id);
      if (saved === undefined) return undefined;
      await outwait(saved.row.time);
      return this.#tuple(thread, saved);
    });
  }

  /** Yields the checkpoints of each thread and namespace, newest first, and reads them as you iterate. */
  override async *list(config: RunnableConfig, options: CheckpointListOptions = {}): AsyncGenerator<CheckpointTuple> {
    const namespace: string | undefined = config.configurable?.['checkpoint_ns'];
    const only = getCheckpointId(config) || undefined;
    const before = (options.before && getCheckpointId(options.before)) || undefined;
    let left = options.limit ?? Number.POSITIVE_INFINITY;
    if (left <= 0) return;
    for await (const thread of this.#threadsOf(config)) {
      for await (const saved of thread.read(namespace, only ?? before)) {
        const { id } = saved.row;
        if (only !== undefined && id !== only && namespace !== undefined) break;
        if ((only !== undefined && id !== only) || (before !== undefined && id >= before)) continue;
        if (!(await this.#matches(thread, saved.row, options.filter))) continue;
        const tuple = await this.#threads.whileAlive(thread, () => this.#tuple(thread, saved));
        if (tuple === undefined) break;
        yield tuple.value;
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
    // A first checkpoint has only its new channels, unless it is the copy of another.
    const names = Object.keys(values).filter(
      (name) => parent !== undefined || metadata.source === 'fork' || Object.hasOwn(newVersions, name),
    );
    // LangGraph continues a run, and drops the input, if it is invoked with the `run_id` of the newest checkpoint.
    const runId = config.metadata?.['run_id'];
    // Before the first wait, because the graph runs on and may change these objects.
    const [bare, about, changed] = await Promise.all([
      this.#dump({ ...checkpoint, channel_values: {} }),
      this.#dump(runId === undefined ? metadata : { ...metadata, run_id: runId }),
      Promise.all(names.map((name) => (Object.hasOwn(newVersions, name) ? this.#dump(values[name]) : undefined))),
    ]);
    await this.#threads.write(threadId, async (thread) => {
      const key = thread.key(namespace, id);
      const inherited = parent === undefined ? [] : await this.#channelsAt(thread.key(namespace, parent));
      const channels = await Promise.all(
        names.map(async (name, index) => {
          const [, version, old] = inherited.find(([other]) => other === name) ?? [];
          if (!changed[index] && old && version === versions[name]) return [name, version, old] as const;
          const value = changed[index] ?? (await this.#dump(values[name]));
          const stored = await store(thread, kindOf(namespace, name), value, inlineChannelBytes, old);
          return [name, versions[name], stored] as const;
        }),
      );
      await this.#checkpoints.set(key, { id, namespace, parent, time, checkpoint: bare, metadata: about, channels });
      this.#parents.set(key, channels);
    });
    return configOf(threadId, namespace, id);
  }

  /** Stores all of the writes or none. Of two with one index the first stays, except for errors, interrupts and resumes. */
  override async putWrites(config: RunnableConfig, writes: PendingWrite[], task: string, path = ''): Promise<void> {
    const { threadId, namespace, id } = placeOf(config);
    if (id === undefined) throw invalid('Cannot store writes', { 'configurable.checkpoint_id': 'must be given' });
    const lane = JSON.stringify([threadId, namespace, id, task]);
    const dumped = Promise.all(writes.map(async ([channel, value]) => [channel, await this.#dump(value)] as const));
    // LangGraph does not wait between the calls for one task, and their order matters.
    const written = Promise.allSettled([this.#writing.get(lane), dumped]).then(async () => {
      const values = await dumped;
      await this.#threads.write(threadId, async (thread) => {
        const added = await Promise.all(
          values.map(async ([channel, value], at) => {
            const stored = await store(thread, `write ${channel}`, value, inlineWriteBytes);
            const index = Object.hasOwn(WRITES_IDX_MAP, channel) ? (WRITES_IDX_MAP[channel] as number) : at;
            return [index, channel, stored, path] as const;
          }),
        );
        await update(this.#tasks, thread.key(namespace, id, task), (row) => ({ task, writes: merged(row, added) }));
      });
    });
    this.#writing.set(lane, written);
    try {
      await written;
    } finally {
      if (this.#writing.get(lane) === written) this.#writing.delete(lane);
    }
  }

  /** Deletes a thread with its subgraphs, also when the storage is full. It vanishes at once, and its space is free when this resolves. */
  override async deleteThread(threadId: string): Promise<void> {
    await this.#threads.delete(threadIdOf(threadId));
  }

  /**
   * Deletes the threads whose newest checkpoint is older than `idleMs`, and resolves with their number. Also finishes
   * deletions that a crash cut short.
   */
  async deleteIdleThreads(idleMs: number): Promise<number> {
    if (typeof idleMs !== 'number' || !(idleMs >= 0)) {
      throw invalid('Cannot delete idle threads', { idleMs: 'must be a number of milliseconds, 0 or more' });
    }
    let count = 0;
    for await (const thread of this.#threads.all()) {
      const newest = await thread.find('');
      const isIdle = Date.now() - (newest ? Date.parse(newest.row.time) : thread.createdAt) >= idleMs;
      if (!isIdle) continue;
      await this.#threads.delete(thread.id);
      count++;
    }
    await this.#threads.sweepAll();
    return count;
  }

  /** Reads the ancestors in pages, where the inherited method would fetch and decode each of them whole. */
  override async getDeltaChannelHistory(options: {
    config: RunnableConfig;
    channels: string[];
  }): Promise<Record<string, DeltaChannelHistory>> {
    const { threadId, namespace, id } = placeOf(options.config);
    const empty = () => new Map(options.channels.map((name): [string, DeltaChannelHistory] => [name, { writes: [] }]));
    const found = await this.#threads.read(threadId, async (thread) => {
      const histories = empty();
      const open = new Map(histories);
      for await (const { row, tasks } of ancestors(thread, namespace, id)) {
        const writes = await this.#writes(thread, tasks, (channel) => open.has(channel));
        for (const write of writes.reverse()) open.get(write[1])?.writes.push(write);
        for (const [name, , value] of row.channels) {
          const history = open.get(name);
          if (history !== undefined) history.seed = await this.#load(thread, kindOf(namespace, name), value);
          open.delete(name);
        }
        if (open.size === 0) break;
      }
      for (const { writes } of histories.values()) writes.reverse();
      return histories;
    });
    return Object.fromEntries(found ?? empty());
  }

  async *#threadsOf(config: RunnableConfig): AsyncGenerator<Thread, void> {
    const id: unknown = config.configurable?.['thread_id'];
    if (id === undefined) return yield* this.#threads.all();
    const thread = await this.#threads.find(threadIdOf(id));
    if (thread !== undefined) yield thread;
  }

  async #matches(thread: Thread, row: CheckpointRow, filter: object = {}): Promise<boolean> {
    const wanted = Object.entries(filter);
    if (wanted.length === 0) return true;
    const metadata = await this.#load<Record<string, unknown>>(thread, '', row.metadata);
    return wanted.every(([key, value]) => isDeepStrictEqual(metadata[key], value));
  }

  async #channelsAt(key: string): Promise<CheckpointRow['channels']> {
    return this.#parents.get(key) ?? (await this.#checkpoints.get(key))?.value.channels ?? [];
  }

  async #tuple(thread: Thread, { row, tasks }: Saved): Promise<CheckpointTuple> {
    const { id, namespace, parent, channels } = row;
    const [checkpoint, metadata, pendingWrites, values] = await Promise.all([
      this.#load<Checkpoint>(thread, '', row.checkpoint),
      this.#load<CheckpointMetadata>(thread, '', row.metadata),
      this.#writes(thread, tasks, () => true),
      Promise.all(channels.map(async ([name, , at]) => [name, await this.#load(thread, kindOf(namespace, name), at)])),
    ]);
    checkpoint.channel_values = Object.fromEntries(values);
    if (checkpoint.v < 4 && parent !== undefined) {
      // Before format 4, sends were kept only as writes of the parent.
      const earlier = (await thread.find(namespace, parent))?.tasks ?? [];
      const sends = await this.#writes(thread, earlier, (channel) => channel === TASKS);
      const versions = Object.values(checkpoint.channel_versions);
      checkpoint.channel_values[TASKS] = sends.map(([, , send]) => send);
      checkpoint.channel_versions[TASKS] = versions.length > 0 ? maxChannelVersion(...versions) : 1;
    }
    this.#parents.set(thread.key(namespace, id), channels);
    const tuple = { config: configOf(thread.id, namespace, id), checkpoint, metadata, pendingWrites };
    return parent === undefined ? tuple : { ...tuple, parentConfig: configOf(thread.id, namespace, parent) };
  }

  /** In the order in which the graph applied them. */
  #writes(thread: Thread, tasks: TaskRow[], isWanted: (channel: string) => boolean): Promise<CheckpointPendingWrite[]> {
    const sorted = tasks
      .flatMap(({ task, writes }) =>
        writes.map(([index, channel, value, path]) => ({ order: [path, task, index] as const, channel, value })),
      )
      .filter(({ channel }) => isWanted(channel))
      .sort((one, other) => compareWritesSortKeys(one.order, other.order));
    return Promise.all(
      sorted.map(async ({ order: [, task], channel, value }): Promise<CheckpointPendingWrite> => {
        return [task, channel, await this.#load(thread, `write ${channel}`, value)];
      }),
    );
  }

  async #dump(value: unknown): Promise<Serialized> {
    const [type, bytes] = await this.serde.dumpsTyped(value);
    return [type, bytes === value ? new Uint8Array(bytes) : bytes];
  }

  async #load<T>(thread: Thread, kind: string, [type, content]: Stored): Promise<T> {
    return this.serde.loadsTyped(
      type,
      typeof content === 'string' ? await thread.values.load(kind, content) : content.slice(),
    );
  }
}

async function store(thread: Thread, kind: string, value: Serialized, inline: number, old?: Stored): Promise<Stored> {
  const [type, bytes] = value;
  if (bytes.length <= inline) return value;
  return [type, await thread.values.save(kind, bytes, typeof old?.[1] === 'string' ? old[1] : undefined)];
}

function merged(row: TaskRow | undefined, added: TaskRow['writes']): TaskRow['writes'] {
  const byIndex = new Map(row?.writes.map((write) => [write[0], write]));
  for (const write of added) if (write[0] < 0 || !byIndex.has(write[0])) byIndex.set(write[0], write);
  return [...byIndex.values()];
}

/** Yields the parent of a checkpoint, then its parent, and so on. */
async function* ancestors(thread: Thread, namespace: string, id: string | undefined): AsyncGenerator<Saved, void> {
  let wanted = (await thread.find(namespace, id))?.row.parent;
  const seen = new Set<string>();
  // A parent has a smaller id, unless the ids are not LangGraph's. The read then begins again from there.
  while (wanted !== undefined && !seen.has(wanted)) {
    seen.add(wanted);
    for await (const saved of thread.read(namespace, wanted)) {
      if (wanted === undefined || saved.row.id < wanted) break;
      if (saved.row.id !== wanted) continue;
      yield saved;
      wanted = saved.row.parent;
    }
  }
}

/** Each call of a subgraph has a new namespace, but values like those of the call before. */
const kindOf = (namespace: string, channel: string): string => `${namespace === '' ? 'root' : 'subgraph'} ${channel}`;

const configOf = (thread_id: string, checkpoint_ns: string, checkpoint_id: string): RunnableConfig => ({
  configurable: { thread_id, checkpoint_ns, checkpoint_id },
});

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
