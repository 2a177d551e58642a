/** Turns the rows of a thread into what LangGraph reads. */
import { isDeepStrictEqual } from 'node:util';
import type { RunnableConfig } from '@langchain/core/runnables';
import {
  type BaseCheckpointSaver,
  type Checkpoint,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  compareWritesSortKeys,
  type DeltaChannelHistory,
  maxChannelVersion,
  TASKS,
} from '@langchain/langgraph-checkpoint';
import type { CheckpointRow, Saved, Stored, TaskRow, Thread } from './thread.ts';

export class Reader {
  readonly #saver: Pick<BaseCheckpointSaver, 'serde'>;

  constructor(saver: Pick<BaseCheckpointSaver, 'serde'>) {
    this.#saver = saver;
  }

  /** Decodes a checkpoint without its values. */
  outline(thread: Thread, row: CheckpointRow): Promise<[Checkpoint, CheckpointMetadata]> {
    return Promise.all([
      this.#load<Checkpoint>(thread, '', row.checkpoint),
      this.#load<CheckpointMetadata>(thread, '', row.metadata),
    ]);
  }

  async matches(thread: Thread, row: CheckpointRow, filter: object = {}): Promise<boolean> {
    const wanted = Object.entries(filter);
    if (wanted.length === 0) return true;
    const metadata = await this.#load<Record<string, unknown>>(thread, '', row.metadata);
    return wanted.every(([key, value]) => isDeepStrictEqual(metadata[key], value));
  }

  /** Reads the ancestors in pages, where LangGraph's own walk would fetch and decode each of them whole. */
  async histories(
    thread: Thread,
    of: Saved | undefined,
    channels: string[],
  ): Promise<Record<string, DeltaChannelHistory>> {
    const histories = noHistories(channels);
    const open = new Map(Object.entries(histories));
    for await (const { row, tasks } of of === undefined ? [] : ancestors(thread, of.row)) {
      const writes = await this.#writes(thread, tasks, (channel) => open.has(channel));
      for (const write of writes.reverse()) open.get(write[1])?.writes.push(write);
      for (const [name, , value] of row.channels) {
        const history = open.get(name);
        if (history !== undefined) history.seed = await this.#load(thread, kindOf(row.namespace, name), value);
        open.delete(name);
      }
      if (open.size === 0) break;
    }
    for (const { writes } of Object.values(histories)) writes.reverse();
    return histories;
  }

  async tuple(thread: Thread, { row, tasks }: Saved): Promise<CheckpointTuple> {
    const { id, namespace, parent, channels } = row;
    const [checkpoint, metadata, pendingWrites, values] = await Promise.all([
      this.#load<Checkpoint>(thread, '', row.checkpoint),
      this.#load<CheckpointMetadata>(thread, '', row.metadata),
      this.#writes(thread, tasks, () => true),
      Promise.all(channels.map(async ([name, , at]) => [name, await this.#load(thread, kindOf(namespace, name), at)])),
    ]);
    checkpoint.channel_values = Object.fromEntries(values);
    if (checkpoint.v < 4 && parent !== undefined) {
      // Before LangGraph's format 4, sends were kept only as writes of the parent.
      const earlier = (await parentOf(thread, row))?.tasks ?? [];
      const sends = await this.#writes(thread, earlier, (channel) => channel === TASKS);
      const versions = Object.values(checkpoint.channel_versions);
      checkpoint.channel_values[TASKS] = sends.map(([, , send]) => send);
      checkpoint.channel_versions[TASKS] = versions.length > 0 ? maxChannelVersion(...versions) : 1;
    }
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

  async #load<T>(thread: Thread, kind: string, [type, content]: Stored): Promise<T> {
    return this.#saver.serde.loadsTyped(
      type,
      typeof content === 'string' ? await thread.values.load(kind, content) : content.slice(),
    );
  }
}

export const noHistories = (channels: string[]): Record<string, DeltaChannelHistory> =>
  Object.fromEntries(channels.map((name) => [name, { writes: [] }]));

async function parentOf(thread: Thread, row: CheckpointRow): Promise<Saved | undefined> {
  for await (const saved of ancestors(thread, row)) return saved;
  return undefined;
}

/** Yields the parent of a checkpoint, then its parent, and so on. */
async function* ancestors(thread: Thread, { namespace, parent }: CheckpointRow): AsyncGenerator<Saved, void> {
  let wanted = parent;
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
export const kindOf = (namespace: string, channel: string): string =>
  `${namespace === '' ? 'root' : 'subgraph'} ${channel}`;

export const configOf = (thread_id: string, checkpoint_ns: string, checkpoint_id: string): RunnableConfig => ({
  configurable: { thread_id, checkpoint_ns, checkpoint_id },
});
