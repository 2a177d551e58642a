/**
 * The rows of one life of a thread, below `rows/THREAD/LIFE/`:
 *
 *   c/NAMESPACE/CHECKPOINT.       a checkpoint, newest first
 *   c/NAMESPACE/CHECKPOINT.TASK   the writes of a task after that checkpoint
 *   v/…                           values (values.ts)
 *   a/RUN/ANSWER                  the receipt for an answer to an interrupt (answers.ts)
 *   fence                         how often and how far the thread was pruned (prune.ts)
 *   p/…                           pins: what the writes in progress need
 */

import { randomUUID } from 'node:crypto';
import { warnUnless, whenSettled } from '../../base/catching.ts';
import { invalid } from '../../base/checks/arguments.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { StrongMap } from '../../index.ts';
import { digest, scan } from '../rows.ts';
import { type Draft, type ValueCache, type ValueRow, Values } from './values.ts';

/** What the serializer made of a value: its type, and its bytes or their id in `Values`. */
export type Stored = readonly [type: string, content: Uint8Array | string];

export interface CheckpointRow {
  readonly id: string;
  readonly namespace: string;
  readonly parent: string | undefined;
  readonly time: string;
  /** One more than its parent's. A stored row may lack it. */
  readonly depth?: number;
  /** Without the values of its channels. */
  readonly checkpoint: Stored;
  readonly metadata: Stored;
  readonly channels: readonly (readonly [name: string, version: number | string | undefined, value: Stored])[];
}

export interface TaskRow {
  readonly task: string;
  readonly writes: readonly (readonly [index: number, channel: string, value: Stored, path: string])[];
  /** When it was last written. A stored row may lack it. */
  readonly time?: number;
  /** The version at which its questions or answers last changed, unless that is the row's own. */
  readonly askedAt?: number | undefined;
  /** The ids of what it asked before it had any answer. */
  readonly firstIds?: readonly string[] | undefined;
}

export interface Saved {
  readonly row: CheckpointRow;
  readonly version: number;
  readonly tasks: (TaskRow & { readonly version: number })[];
}

export interface Fence {
  readonly generation: number;
  /** By the digest of a namespace: checkpoints with a smaller id are pruned, whether or not their rows are left. */
  readonly horizons: Readonly<Record<string, string>>;
}

export interface Pin {
  readonly values: readonly string[];
  /** The key of a checkpoint whose history is needed. */
  readonly parent: string | undefined;
  readonly time: number;
}

export interface ThreadIncarnation {
  readonly id: string;
  readonly life: number;
  readonly createdAt: number;
}

export const unpruned: Fence = { generation: 0, horizons: {} };
export const prefixOfLife = ({ id, life }: Omit<ThreadIncarnation, 'createdAt'>): string =>
  `rows/${digest(id)}/${life.toString(36)}/`;
export const idsIn = (values: readonly Stored[]): string[] =>
  values.flatMap(([, content]) => (typeof content === 'string' ? [content] : []));

/** After this many checkpoints of a namespace, a new read is cheaper than passing over the rest. */
const maxSkipped = 16;

/** Inverts the characters, so that greater ids sort first. The end mark is greater than all of them. */
function descending(id: string): string {
  if (typeof id !== 'string' || !/^[!-}]{1,128}$/.test(id)) {
    throw invalid('Invalid checkpoint', { checkpoint_id: "must have 1 to 128 ASCII characters from '!' to '}'" });
  }
  return `${String.fromCharCode(...Array.from(id, (character) => 0x21 + 0x7d - character.charCodeAt(0)))}~`;
}

/** One life of a thread, as far as it was pruned when this was made. */
export class Thread implements ThreadIncarnation {
  readonly id: string;
  readonly life: number;
  readonly createdAt: number;
  readonly fence: Fence;
  readonly prefix: string;
  readonly values: Values;
  readonly #map: StrongMap<unknown>;

  constructor(map: StrongMap<unknown>, life: ThreadIncarnation, fence: Fence, cache: ValueCache) {
    this.id = life.id;
    this.life = life.life;
    this.createdAt = life.createdAt;
    this.fence = fence;
    this.prefix = prefixOfLife(life);
    this.values = new Values(map as StrongMap<ValueRow>, `${this.prefix}v/`, cache, fence.generation);
    this.#map = map;
  }

  rows<V>(): StrongMap<V> {
    return this.#map as StrongMap<V>;
  }

  key(namespace: string, id: string, task?: string): string {
    return `${this.prefixOf(namespace)}${descending(id)}.${task === undefined ? '' : digest(task)}`;
  }

  isPruned(namespace: string, id: string): boolean {
    return id < (this.fence.horizons[digest(namespace)] ?? '');
  }

  /** Reads the checkpoint `id`, or the newest. */
  async find(namespace: string, id?: string): Promise<Saved | undefined> {
    const rows = id === undefined ? this.read(namespace) : this.#grouped(this.key(namespace, id));
    for await (const saved of rows) return this.isPruned(namespace, saved.row.id) ? undefined : saved;
    return undefined;
  }

  /** Reads the checkpoints of a namespace, newest first, from the id `from` on. Some may be pruned. */
  read(namespace: string, from?: string): AsyncGenerator<Saved, void> {
    const after = from === undefined ? undefined : this.key(namespace, from).slice(0, -1);
    return this.#grouped(this.prefixOf(namespace), after);
  }

  /** Reads the checkpoints of all namespaces, newest first. Some may be pruned. */
  async readAll(): Promise<Saved[]> {
    const all = await Array.fromAsync(this.#grouped(`${this.prefix}c/`));
    return all.sort(({ row: one }, { row: other }) => Number(one.id < other.id) - Number(one.id > other.id));
  }

  /** Tells whether a checkpoint that is not pruned has this parent and these channels, and so keeps what a copy needs. */
  async hasChild(namespace: string, parent: string, channels: readonly string[]): Promise<boolean> {
    for await (const { row } of this.read(namespace)) {
      if (this.isPruned(namespace, row.id)) break;
      const isAlike =
        row.channels.length === channels.length && row.channels.every(([name]) => channels.includes(name));
      if (row.parent === parent && isAlike) return true;
    }
    return false;
  }

  /** Tells whether the newest checkpoint of any namespace passes `test`. */
  async hasNewest(test: (saved: Saved) => boolean, after?: string): Promise<boolean> {
    let [namespace, skipped]: [string | undefined, number] = [undefined, 0];
    for await (const saved of this.#grouped(`${this.prefix}c/`, after)) {
      if (saved.row.namespace !== namespace) {
        if (test(saved)) return true;
        namespace = saved.row.namespace;
        skipped = 0;
      } else if (++skipped === maxSkipped) return this.hasNewest(test, `${this.prefixOf(namespace)}~`);
    }
    return false;
  }

  /**
   * Stores `drafts`, and then lets `write` store the row that names them and `needs`. Rejects if the thread has a new
   * generation, whose pruning may not have seen the pin.
   */
  async commit(drafts: readonly Draft[], needs: Omit<Pin, 'time'>, write: () => Promise<unknown>): Promise<void> {
    const values = [...needs.values, ...drafts.flatMap(({ row }) => row?.base ?? [])];
    if (values.length === 0 && needs.parent === undefined) return void (await write());
    const key = `${this.prefix}p/${randomUUID()}`;
    const pinned = this.rows<Pin>().set(key, { values, parent: needs.parent, time: Date.now() });
    const stored = [pinned, ...drafts.map(({ store }) => store())];
    await Promise.all(stored.map(whenSettled));
    try {
      await Promise.all(stored);
      const fence = (await this.rows<Fence>().get(`${this.prefix}fence`))?.value ?? unpruned;
      if (fence.generation !== this.fence.generation) throw new Error('The thread was pruned or deleted meanwhile.');
    } catch (error) {
      this.#unpin(key);
      throw error;
    }
    // A write that fails may still take place, so its pin stays.
    await write();
    this.#unpin(key);
  }

  /** The graph need not wait for this, nor fail with it: a pin that is left expires. */
  #unpin(key: string): void {
    this.#map.delete(key).catch(warnUnless('removing a pin of a thread', isQuorateError));
  }

  prefixOf(namespace: string): string {
    return `${this.prefix}c/${digest(namespace)}/`;
  }

  async *#grouped(prefix: string, after?: string): AsyncGenerator<Saved, void> {
    let open: { readonly key: string; readonly saved: Saved } | undefined;
    for await (const { key, value, version } of scan(this.rows<CheckpointRow | TaskRow>(), prefix, after)) {
      if (open !== undefined && !key.startsWith(open.key)) {
        yield open.saved;
        open = undefined;
      }
      // Writes may be stored before their checkpoint is. They stay unseen until then.
      if ('task' in value) open?.saved.tasks.push({ ...value, version });
      else open = { key, saved: { row: value, version, tasks: [] } };
    }
    if (open !== undefined) yield open.saved;
  }
}
