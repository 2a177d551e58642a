/** The deadlines of reducers on rows. They are rows too, in a queue for each kind, sorted by the time they are due. */
import { keysShare, spareShare } from './quota.ts';
import type { RowDeadline } from './row-reducer.ts';
import type { RowStore } from './row-store.ts';
import { type Payer, type RowReader, type Rows, table } from './rows.ts';

export type DeadlineKey = readonly [at: number, reducer: string, key: string | number];

/** In the order in which they are served. */
export const deadlineQueues = {
  timer: table<DeadlineKey>('due.timer'),
  retention: table<DeadlineKey>('due.retention'),
  spare: table<DeadlineKey>('due.spare'),
  /** The `spare` deadlines that were passed over when space was short, because they would forget an idempotency key. */
  keyed: table<DeadlineKey>('due.keyed'),
  /** Those among them that never come early, because their reducer cannot keep a key without its work. */
  kept: table<DeadlineKey>('due.kept'),
};
type Queue = keyof typeof deadlineQueues;
const queues = Object.keys(deadlineQueues) as Queue[];

/** Returns whether a reducer has a timer with this key. Without `at` it reads all timers, so only checks may leave that out. */
export const hasTimer = (rows: RowReader, reducer: string, key: string | number, at?: number): boolean =>
  at === undefined
    ? rows.range(deadlineQueues.timer, []).some(([one]) => one[1] === reducer && one[2] === key)
    : rows.has(deadlineQueues.timer, [Math.ceil(at), reducer, key]);

export const hasRetention = (rows: RowReader, reducer: string, key: string | number, at: number): boolean =>
  queues.some((queue) => queue !== 'timer' && rows.has(deadlineQueues[queue], [Math.ceil(at), reducer, key]));

export interface Due {
  readonly reducer: string;
  readonly deadline: RowDeadline;
  readonly isKeyed: boolean;
}

export class Deadlines {
  readonly #store: RowStore;
  /** Caches the time of the first deadline in each queue, or Infinity, because every batch asks for it. */
  #first: Partial<Record<Queue, number | undefined>> = {};
  /** No deadline is earlier than this. Deleting one does not move it, so most commands need not look for the first. */
  #notBefore = Number.NEGATIVE_INFINITY;

  constructor(store: RowStore) {
    this.#store = store;
  }

  add(rows: Rows, reducer: string, deadline: RowDeadline, payer: Payer, queue: Queue = deadline.kind): void {
    const at = Math.ceil(deadline.at);
    rows.put(deadlineQueues[queue], [at, reducer, deadline.key], true, payer);
    this.#notBefore = Math.min(this.#notBefore, at);
    const first = this.#first[queue];
    if (first !== undefined) this.#first[queue] = Math.min(first, at);
  }

  delete(rows: Rows, reducer: string, deadline: RowDeadline, queue: Queue = deadline.kind): void {
    const at = Math.ceil(deadline.at);
    rows.delete(deadlineQueues[queue], [at, reducer, deadline.key]);
    if (this.#first[queue] === at) this.#first[queue] = undefined;
    if (queue !== 'spare') return;
    for (const later of ['keyed', 'kept'] as const)
      if (this.#firstIn(later) <= at) this.delete(rows, reducer, deadline, later);
  }

  /** Call it when rows were taken back or replaced. */
  dropCache(): void {
    this.#first = {};
    this.#notBefore = Number.NEGATIVE_INFINITY;
  }

  /** Returns the agreed time of the next deadline, or Infinity. */
  nextAt(time: number): number {
    return Math.min(this.#firstOfAll(), this.#early() === undefined ? Number.POSITIVE_INFINITY : time);
  }

  /** Returns the deadline to handle next. */
  due(time: number): Due | undefined {
    if (time >= this.#notBefore) this.#notBefore = this.#firstOfAll();
    const queue = time < this.#notBefore ? this.#early() : queues.find((one) => this.#firstIn(one) <= time);
    const first = queue && this.#store.reader.first(deadlineQueues[queue], []);
    if (queue === undefined || first === undefined) return undefined;
    const [[at, reducer, key]] = first;
    const isKeyed = queue === 'keyed';
    return { reducer, deadline: { at, key, kind: isKeyed || queue === 'kept' ? 'spare' : queue }, isKeyed };
  }

  /** Returns the queue whose first deadline comes early, because space is short. */
  #early(): Queue | undefined {
    const { bytes, quota } = this.#store.totals;
    if (bytes > quota * spareShare && Number.isFinite(this.#firstIn('spare'))) return 'spare';
    return bytes > quota * keysShare && Number.isFinite(this.#firstIn('keyed')) ? 'keyed' : undefined;
  }

  #firstOfAll(): number {
    return queues.reduce((first, queue) => Math.min(first, this.#firstIn(queue)), Number.POSITIVE_INFINITY);
  }

  #firstIn(queue: Queue): number {
    if (this.#first[queue] === undefined) {
      const [[at]] = this.#store.reader.first(deadlineQueues[queue], []) ?? [[Number.POSITIVE_INFINITY]];
      this.#first[queue] = at;
    }
    return this.#first[queue];
  }
}
