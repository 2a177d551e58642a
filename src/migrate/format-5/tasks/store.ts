/**
 * Stores the tasks and waiting workers of all queues, indexed by key, version, holder and position. It also accounts
 * for the space that each node uses. All decisions are made in `reducer.ts`.
 */
import * as v from 'valibot';
import { Sorted } from '../../../base/collections/sorted.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { Room } from '../../../protocols/store/machine/room.ts';
import { knownNode, name, whole } from '../../../protocols/store/machine/shapes.ts';
import {
  type Holder,
  type NewTaskCommand,
  type TaskRecord,
  taskRecord,
  type Waiter,
  waiterRecord,
} from './commands.ts';

export interface Task {
  readonly queue: Queue;
  readonly record: TaskRecord;
  /** Tasks that depend on this one. */
  readonly followers: Set<Task>;
  /** The bytes that the task uses, split by the nodes that wrote them. */
  costs: readonly Cost[];
}
type Cost = readonly [node: NodeId, bytes: number];

export interface Queue {
  readonly name: string;
  readonly tasks: Map<string, Task>;
  /** Tasks by version, most recently changed last. */
  readonly changes: Map<number, Task>;
  /** Ready tasks, grouped by their criteria. The key `''` holds the tasks without criteria. */
  readonly ready: Map<string, Sorted<Task>>;
  /** The first task of each group in `ready` that has criteria. */
  readonly heads: Sorted<HasTurn>;
  /** The wait list: workers that wait for a task, in order of arrival. */
  readonly line: Set<Waiter>;
}

interface HasTurn {
  readonly record: Pick<TaskRecord, 'priority' | 'turn' | 'for'>;
}

export const byTurn = ({ record: a }: HasTurn, { record: b }: HasTurn): number =>
  b.priority - a.priority || a.turn - b.turn;
export const byVersion = (a: Task, b: Task): number => a.record.version - b.record.version;

/** Indexes held tasks or waiting workers by node, queue and worker id. */
class ByHolder<T> {
  readonly #nodes = new Map<NodeId, Map<string, readonly [Holder, T]>>();
  /** For each node, a lower bound of the epochs of its entries. */
  readonly #epochs = new Map<NodeId, number>();

  add(holder: Holder, queue: string, item: T): void {
    const { node, epoch } = holder;
    const own = this.#nodes.get(node) ?? new Map<string, readonly [Holder, T]>();
    this.#nodes.set(node, own.set(keyOf(holder.id, queue), [holder, item]));
    this.#epochs.set(node, Math.min(epoch, this.#epochs.get(node) ?? epoch));
  }

  delete({ node, id }: Holder, queue: string): void {
    const own = this.#nodes.get(node);
    own?.delete(keyOf(id, queue));
    if (own?.size !== 0) return;
    this.#nodes.delete(node);
    this.#epochs.delete(node);
  }

  get(node: NodeId, id: string, queue: string): T | undefined {
    return this.#nodes.get(node)?.get(keyOf(id, queue))?.[1];
  }

  of(node: NodeId): readonly T[] {
    return [...(this.#nodes.get(node)?.values() ?? [])].map(([, item]) => item);
  }

  /** Returns the node's entries from epochs before `epoch`. The caller must remove them. */
  before(node: NodeId, epoch: number): readonly T[] {
    if ((this.#epochs.get(node) ?? epoch) >= epoch) return [];
    const all = [...(this.#nodes.get(node)?.values() ?? [])];
    const old = all.filter(([holder]) => holder.epoch < epoch);
    this.#epochs.set(node, epoch);
    return old.map(([, item]) => item);
  }

  clear(): void {
    this.#nodes.clear();
    this.#epochs.clear();
  }
}

const keyOf = (id: string, queue: string): string => `${id} ${queue}`;

const maxSentOfNode = 16;
const maxSent = 4_096;
const sentRecord = v.strictTuple([knownNode, name, whole(), whole()]);
type SentRecord = v.InferOutput<typeof sentRecord>;

/**
 * The last sequence number that each node's outbox sent to each queue. When the table is full, the least recently used
 * entry is evicted.
 */
class SentNumbers {
  readonly #charge: (node: NodeId, bytes: number) => void;
  /** Least recently used first. */
  readonly #last = new Map<string, SentRecord>();

  constructor(charge: (node: NodeId, bytes: number) => void) {
    this.#charge = charge;
  }

  has(node: NodeId, queue: string, [epoch, count]: readonly [number, number]): boolean {
    const last = this.#last.get(keyOf(node, queue));
    return last !== undefined && (epoch < last[2] || (epoch === last[2] && count <= last[3]));
  }

  add(node: NodeId, queue: string, number: readonly [number, number]): void {
    this.#forget(this.#last.get(keyOf(node, queue)));
    const own = this.all().filter(([other]) => other === node);
    if (own.length === maxSentOfNode) this.#forget(own[0]);
    else if (this.#last.size === maxSent) this.#forget(this.all()[0]);
    this.#keep([node, queue, ...number]);
  }

  all(): readonly SentRecord[] {
    return [...this.#last.values()];
  }

  restore(records: readonly SentRecord[]): void {
    this.#last.clear();
    for (const record of records) this.#keep(record);
  }

  #keep(record: SentRecord): void {
    this.#last.set(keyOf(record[0], record[1]), record);
    this.#charge(record[0], sentBytes(record));
  }

  #forget(record: SentRecord | undefined): void {
    if (record === undefined) return;
    this.#last.delete(keyOf(record[0], record[1]));
    this.#charge(record[0], -sentBytes(record));
  }
}

/** Returns an upper bound of the record's size in a snapshot. */
const sentBytes = ([, queue]: SentRecord): number => 100 + 3 * queue.length;

export class TaskStore {
  readonly queues = new Map<string, Queue>();
  /** By number. */
  readonly tasks = new Map<number, Task>();
  readonly held = new ByHolder<Task>();
  readonly waiting = new ByHolder<Waiter>();
  /** Space accounting. Done and cancelled tasks are evicted when space runs out. */
  readonly room = new Room<Task>(byVersion);
  readonly sent = new SentNumbers((node, bytes) => this.room.charge(node, bytes));

  /** Adds a task to the indexes and charges its bytes. */
  list(task: Task): void {
    const { queue, record } = task;
    this.#charge(task);
    queue.changes.set(record.version, task);
    if (record.state === 'ready') setReady(task, (line) => line.add(task));
    if (record.holder !== undefined) this.held.add(record.holder, queue.name, task);
  }

  /** Reverses `list`. Call it before changing the record. */
  unlist(task: Task): void {
    const { queue, record } = task;
    this.#discharge(task);
    queue.changes.delete(record.version);
    if (record.state === 'ready') setReady(task, (line) => line.delete(task));
    if (record.holder !== undefined) this.held.delete(record.holder, queue.name);
  }

  /** Removes the finished dependency `done` from a task that still has other dependencies. */
  shorten(task: Task, done: string): void {
    const { record, costs } = task;
    record.after = record.after.filter((key) => key !== done);
    const [[addedBy, bytes], ...others] = costs as [Cost, ...Cost[]];
    task.costs = [[addedBy, bytes - nameBytes(done)], ...others];
    this.room.charge(addedBy, -nameBytes(done));
  }

  #charge(task: Task): void {
    task.costs = costsOf(task.queue.name, task.record);
    if (isForgettable(task.record)) this.room.keep(task, task.record.addedBy, sizeOf(task));
    else for (const [node, bytes] of task.costs) this.room.charge(node, bytes);
  }

  #discharge(task: Task): void {
    if (isForgettable(task.record)) this.room.release(task, task.record.addedBy, sizeOf(task));
    else for (const [node, bytes] of task.costs) this.room.charge(node, -bytes);
  }

  enterLine(queue: Queue, waiter: Waiter): void {
    this.queues.set(queue.name, queue);
    queue.line.add(waiter);
    this.waiting.add(waiter.holder, queue.name, waiter);
    this.room.charge(waiter.holder.node, waiterBytes(waiter));
  }

  /** Removes a worker from the wait list. */
  leaveLine(queue: Queue, waiter: Waiter): void {
    queue.line.delete(waiter);
    this.waiting.delete(waiter.holder, queue.name);
    this.room.charge(waiter.holder.node, -waiterBytes(waiter));
    this.#tidy(queue);
  }

  #tidy({ name, tasks, line }: Queue): void {
    if (tasks.size === 0 && line.size === 0) this.queues.delete(name);
  }

  /** Creates a task from its record and indexes it. */
  add(queue: Queue, record: TaskRecord): Task {
    const task: Task = { queue, record, followers: new Set(), costs: [] };
    this.queues.set(queue.name, queue);
    this.tasks.set(record.number, task);
    queue.tasks.set(record.key, task);
    for (const key of record.after) queue.tasks.get(key)?.followers.add(task);
    this.list(task);
    return task;
  }

  remove(task: Task): void {
    this.unlist(task);
    this.tasks.delete(task.record.number);
    task.queue.tasks.delete(task.record.key);
    for (const key of task.record.after) task.queue.tasks.get(key)?.followers.delete(task);
    this.#tidy(task.queue);
  }

  snapshot(): Value {
    const sent = this.sent.all();
    if (this.queues.size === 0 && sent.length === 0) return undefined;
    const queues = [...this.queues.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
    // Ordered by number, so that each task comes after its dependencies.
    const tasks = [...this.tasks.values()].map(({ queue, record }) => [queue.name, record]);
    return { tasks, line: queues.flatMap(({ line }) => [...line]), ...(sent.length > 0 && { sent }) };
  }

  restore(snapshot: Value): void {
    const { tasks, line, sent } = v.parse(snapshotSchema, snapshot ?? { tasks: [], line: [] });
    for (const all of [this.queues, this.tasks, this.held, this.waiting, this.room]) all.clear();
    this.sent.restore(sent);
    for (const [name, record] of tasks) this.add(this.queues.get(name) ?? newQueue(name), record);
    for (const waiter of line) this.enterLine(this.queues.get(waiter.queue) ?? newQueue(waiter.queue), waiter);
    // The tasks were added in the order of their numbers, but `changes` must be ordered by version.
    for (const task of [...this.tasks.values()].sort(byVersion)) {
      this.unlist(task);
      this.list(task);
    }
  }
}

/** Applies `change` to the ready list for this task's criteria, and updates `heads`. */
function setReady({ queue, record }: Task, change: (line: Sorted<Task>) => void): void {
  const key = criteriaKey(record.for);
  const line = queue.ready.get(key) ?? new Sorted<Task>(byTurn);
  const { first } = line;
  change(line);
  if (line.first === undefined) queue.ready.delete(key);
  else queue.ready.set(key, line);
  if (record.for === undefined || line.first === first) return;
  if (first !== undefined) queue.heads.delete(first);
  if (line.first !== undefined) queue.heads.add(line.first);
}

const snapshotSchema = v.strictObject({
  tasks: v.array(v.strictTuple([v.string(), taskRecord])),
  line: v.array(waiterRecord),
  sent: v.optional(v.array(sentRecord), []),
});

export const newQueue = (name: string): Queue => ({
  name,
  tasks: new Map(),
  changes: new Map(),
  ready: new Map(),
  line: new Set(),
  heads: new Sorted(byTurn),
});

export const criteriaKey = (criteria: Uint8Array | undefined): string => Buffer.from(criteria ?? []).toString('latin1');
const isForgettable = ({ state }: TaskRecord): boolean => state === 'done' || state === 'cancelled';

/** Returns an upper bound of the task's total size in a snapshot, including its deadline. */
export const sizeOf = ({ costs }: Pick<Task, 'costs'>): number => costs.reduce((sum, [, bytes]) => sum + bytes, 0);

/** Returns the bytes of a task, split by the nodes that wrote them. */
function costsOf(queue: string, record: TaskRecord): readonly Cost[] {
  const { addedBy, noteBy, errorBy, questionBy, answers = [], former, holder = former, note, result } = record;
  const costs: Cost[] = [[addedBy, bytesOf(queue, record) + (result?.length ?? 0)]];
  if (noteBy !== undefined) costs.push([noteBy, textBytes(note)]);
  if (errorBy !== undefined) costs.push([errorBy, errorBytes(record.error)]);
  if (questionBy !== undefined) costs.push([questionBy, textBytes(record.question)]);
  for (const [asked, answer, by] of answers) costs.push([by, textBytes(asked) + answer.length]);
  if (holder?.agent !== undefined) costs.push([holder.node, textBytes(holder.agent)]);
  return costs;
}

const nameBytes = (name: string): number => 4 + Buffer.byteLength(name);

/** Returns an upper bound of the size of a new task. */
export function bytesOf(queue: string, { key, input, after, for: criteria, trace }: NewTaskCommand): number {
  let size = 700 + input.length + (criteria?.length ?? 0) + (trace?.length ?? 0);
  for (const text of [queue, key, ...after]) size += nameBytes(text);
  return size;
}

/** Returns an upper bound of the size of a text or value stored in a task, including its writer's node id. */
export const textBytes = (said: string | Uint8Array | undefined): number => 96 + Buffer.byteLength(said ?? '');

/** Like `textBytes`. A cause takes at most 40 bytes besides its key. */
export const errorBytes = (error: TaskRecord['error']): number =>
  typeof error === 'object' ? 40 + textBytes('key' in error ? error.key : '') : textBytes(error);

/** Returns an upper bound of a waiting worker's size. The queue name counts twice: it is also in the deadline key. */
export const waiterBytes = ({ queue, holder }: Waiter): number =>
  400 + 2 * Buffer.byteLength(queue) + Buffer.byteLength(holder.agent ?? '');
