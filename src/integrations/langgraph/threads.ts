/**
 * The threads of a checkpointer, in one map:
 *
 *   thread/THREAD                                    the head. Its version names the present life of the thread
 *   rows/THREAD/LIFE/c/NAMESPACE/CHECKPOINT.         a checkpoint, newest first
 *   rows/THREAD/LIFE/c/NAMESPACE/CHECKPOINT.TASK     the writes of a task after that checkpoint
 *   rows/THREAD/LIFE/v/…                             values (values.ts)
 *
 * Deleting the head ends a life. So a thread is deleted at once, however many rows are left to remove, and a
 * thread that begins again under the same id never builds on them.
 */
import { LRUCache } from 'lru-cache';
import { invalid } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh, StrongMap, Versioned } from '../../index.ts';
import { digest, inBatches, scan } from '../rows.ts';
import { ValueCache, type ValueRow, Values } from './values.ts';

/** What the serializer made of a value: its type, and its bytes or their id in `Values`. */
export type Stored = readonly [type: string, content: Uint8Array | string];

export interface CheckpointRow {
  readonly id: string;
  readonly namespace: string;
  readonly parent: string | undefined;
  readonly time: string;
  /** Without the values of its channels. */
  readonly checkpoint: Stored;
  readonly metadata: Stored;
  readonly channels: readonly (readonly [name: string, version: number | string | undefined, value: Stored])[];
}

export interface TaskRow {
  readonly task: string;
  readonly writes: readonly (readonly [index: number, channel: string, value: Stored, path: string])[];
}

export interface Saved {
  readonly row: CheckpointRow;
  readonly tasks: TaskRow[];
}

interface Head {
  readonly format: number;
  readonly id: string;
  readonly createdAt: number;
}

const format = 1;
const headKey = (id: string): string => `thread/${digest(id)}`;

/** Mirrors the characters, so that greater ids sort first. The end mark is greater than all of them. */
function descending(id: string): string {
  if (typeof id !== 'string' || !/^[!-}]{1,128}$/.test(id)) {
    throw invalid('Invalid checkpoint', { checkpoint_id: "must have 1 to 128 ASCII characters from '!' to '}'" });
  }
  return `${String.fromCharCode(...Array.from(id, (character) => 0x21 + 0x7d - character.charCodeAt(0)))}~`;
}

/** One life of a thread. */
export class Thread {
  readonly id: string;
  readonly life: number;
  readonly createdAt: number;
  readonly values: Values;
  readonly #map: StrongMap<CheckpointRow | TaskRow>;
  readonly #prefix: string;

  constructor(map: StrongMap<unknown>, { value, version }: Versioned<Head>, cache: ValueCache) {
    this.id = value.id;
    this.life = version;
    this.createdAt = value.createdAt;
    const prefix = `rows/${digest(value.id)}/${version.toString(36)}/`;
    this.values = new Values(map as StrongMap<ValueRow>, `${prefix}v/`, cache);
    this.#map = map as StrongMap<CheckpointRow | TaskRow>;
    this.#prefix = `${prefix}c/`;
  }

  key(namespace: string, id: string, task?: string): string {
    return `${this.#prefix}${digest(namespace)}/${descending(id)}.${task === undefined ? '' : digest(task)}`;
  }

  /** Reads the checkpoint `id`, or the newest. */
  async find(namespace: string, id?: string): Promise<Saved | undefined> {
    const rows = id === undefined ? this.read(namespace) : this.#grouped(this.key(namespace, id));
    for await (const saved of rows) return saved;
    return undefined;
  }

  /** Reads the checkpoints of a namespace, newest first, from the id `from` on. Or reads those of all namespaces. */
  read(namespace: string | undefined, from?: string): AsyncGenerator<Saved, void> {
    if (namespace === undefined) return this.#grouped(this.#prefix);
    const after = from === undefined ? undefined : this.key(namespace, from).slice(0, -1);
    return this.#grouped(`${this.#prefix}${digest(namespace)}/`, after);
  }

  async *#grouped(prefix: string, after?: string): AsyncGenerator<Saved, void> {
    let open: { readonly key: string; readonly saved: Saved } | undefined;
    for await (const { key, value } of scan(this.#map, prefix, after)) {
      if (open !== undefined && !key.startsWith(open.key)) {
        yield open.saved;
        open = undefined;
      }
      // Writes may be stored before their checkpoint is. They stay unseen until then.
      if ('task' in value) open?.saved.tasks.push(value);
      else open = { key, saved: { row: value, tasks: [] } };
    }
    if (open !== undefined) yield open.saved;
  }
}

export class Threads {
  readonly #map: StrongMap<Head>;
  readonly #cache = new ValueCache();
  readonly #known = new LRUCache<string, Thread>({ max: 1000 });

  constructor(mesh: Pick<Mesh, 'coordination'>, name: string) {
    this.#map = mesh.coordination.map(name);
  }

  async find(id: string): Promise<Thread | undefined> {
    const head = await this.#map.get(headKey(id));
    if (head === undefined) this.#known.delete(id);
    return head && this.#thread(head);
  }

  async *all(): AsyncGenerator<Thread, void> {
    for await (const head of scan(this.#map, 'thread/')) yield this.#thread(head);
  }

  /** Returns undefined if the thread was deleted before `work` ended: what it read may be incomplete. */
  async whileAlive<T>(thread: Thread, work: () => Promise<T>): Promise<{ readonly value: T } | undefined> {
    const [outcome] = await Promise.allSettled([work()]);
    if ((await this.find(thread.id))?.life !== thread.life) return undefined;
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome;
  }

  async read<T>(id: string, work: (thread: Thread) => Promise<T>): Promise<T | undefined> {
    for (;;) {
      const thread = this.#known.get(id) ?? (await this.find(id));
      if (thread === undefined) return undefined;
      const done = await this.whileAlive(thread, () => work(thread));
      if (done !== undefined) return done.value;
    }
  }

  /** Creates the thread if need be. If it is deleted meanwhile, the write counts as coming after that. */
  async write(id: string, work: (thread: Thread) => Promise<void>): Promise<void> {
    for (;;) {
      const thread = this.#known.get(id) ?? (await this.#create(id));
      if (await this.whileAlive(thread, () => work(thread))) return;
      await this.#sweep(digest(id));
    }
  }

  async delete(id: string): Promise<void> {
    await this.#map.delete(headKey(id));
    this.#known.delete(id);
    await this.#sweep(digest(id));
  }

  /** Finishes the deletions that were cut short. Of a living thread it reads one row. */
  async sweepAll(): Promise<void> {
    for (let after = 'rows/'; ; ) {
      const [first] = await Array.fromAsync(
        this.#map.entries({ prefix: 'rows/', after, limit: 1, largeValues: false }),
      );
      if (first === undefined) return;
      const [, thread = '', life] = first.key.split('/');
      if (life !== (await this.#lifeOf(thread))) await this.#sweep(thread);
      after = `rows/${thread}/${life}/~`;
    }
  }

  /** Removes the rows of lives that have ended. */
  async #sweep(thread: string): Promise<void> {
    for await (const batch of inBatches(this.#map.entries({ prefix: `rows/${thread}/`, largeValues: false }))) {
      // A head is written before its rows, so one that is read after them tells which of them live.
      const life = await this.#lifeOf(thread);
      await Promise.all(batch.filter(({ key }) => key.split('/')[2] !== life).map(({ key }) => this.#map.delete(key)));
    }
  }

  async #lifeOf(thread: string): Promise<string | undefined> {
    return (await this.#map.get(`thread/${thread}`))?.version.toString(36);
  }

  async #create(id: string): Promise<Thread> {
    for (;;) {
      const head = { format, id, createdAt: Date.now() };
      const swap = await this.#map.compareAndSet(headKey(id), 0, head);
      const value = swap.ok ? head : swap.value;
      if (value !== undefined) return this.#thread({ value, version: swap.version });
    }
  }

  #thread(head: Versioned<Head>): Thread {
    const { id } = head.value;
    if (head.value.format !== format) {
      const message = `The thread '${id}' was stored by a later release of Quorate. Upgrade this process.`;
      throw new QuorateError('WRONG_VERSION', message);
    }
    const known = this.#known.get(id);
    const thread = known?.life === head.version ? known : new Thread(this.#map, head, this.#cache);
    this.#known.set(id, thread);
    return thread;
  }
}
