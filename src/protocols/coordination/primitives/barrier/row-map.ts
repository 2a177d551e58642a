/**
 * Maps in rows, for the collections of one barrier. Its header row holds the number and the size of each. So an empty map
 * is never read, and a cleared one just gets a new number, while its rows are deleted in portions.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext } from '../../../store/declare.ts';
import { type Payer, type RowReader, table } from '../../../store/declare.ts';
import type { Entries } from './generations.ts';

type Row = readonly [position: number, value: unknown];
const entries = table<[epoch: number, map: number, key: string], Row>('barrier.entry');
const order = table<[epoch: number, map: number, rank: number, position: number], string>('barrier.order');

/** How many rows of each table one call deletes. */
const maxSwept = 128;
const sweepPrefix = 's/';

/** The barrier that a map belongs to. */
export interface Owner {
  readonly rows: RowReader;
  /** Throws in a query. */
  readonly context: RowContext;
  readonly epoch: number;
  readonly payer: Payer;
  /** Returns a number that is higher than any before. */
  nextSerial(): number;
}

/** The number of a map, which means nothing while it is empty, and its size. */
export type Slot = [map: number, size: number];

export interface Layout<V> {
  /** Converts a value to a list, which is cheaper to store than an object. */
  readonly pack?: (value: V) => unknown;
  readonly unpack?: (row: never) => V;
  /**
   * Keeps an index by position, so that the first entries are found without reading all. With a function, the index is
   * by its result instead.
   */
  readonly index?: true | ((value: V) => number);
}

export class RowMap<V> implements Entries<V> {
  readonly #owner: Owner;
  readonly #slot: Slot;
  readonly #layout: Layout<V>;

  /** Changes `slot` in place. */
  constructor(owner: Owner, slot: Slot, layout: Layout<V> = {}) {
    this.#owner = owner;
    this.#slot = slot;
    this.#layout = layout;
  }

  get size(): number {
    return this.#slot[1];
  }

  get(key: string): V | undefined {
    const row = this.#row(key);
    return row && this.#valueIn(row);
  }

  has(key: string): boolean {
    return this.#row(key) !== undefined;
  }

  set(key: string, value: V): void {
    const { context, epoch, payer } = this.#owner;
    const { pack, index } = this.#layout;
    const slot = this.#slot;
    const before = this.#row(key);
    const position = before?.[0] ?? this.#owner.nextSerial();
    if (slot[1] === 0) slot[0] = position;
    if (before === undefined) slot[1] += 1;
    else this.#unindex(before);
    context.rows.put(entries, [epoch, slot[0], key], [position, pack ? pack(value) : value], payer);
    if (index) context.rows.put(order, [epoch, slot[0], index === true ? 0 : index(value), position], key, payer);
  }

  delete(key: string): void {
    const before = this.#row(key);
    if (before === undefined) return;
    this.#owner.context.rows.delete(entries, [this.#owner.epoch, this.#slot[0], key]);
    this.#unindex(before);
    this.#slot[1] -= 1;
  }

  clear(): void {
    if (this.size === 0) return;
    const { context, payer, epoch } = this.#owner;
    sweep(context, payer, [epoch, this.detach()[0]]);
  }

  /** Empties this map without deleting its rows, and returns the slot that has them. */
  detach(): Slot {
    return this.#slot.splice(0, 2, 0, 0) as Slot;
  }

  entries(): IteratorObject<readonly [string, V]> {
    const { rows, epoch } = this.#owner;
    if (this.size === 0) return Iterator.from([]);
    if (this.#layout.index === true) {
      return rows.range(order, [epoch, this.#slot[0]]).map(([, key]) => [key, this.get(key) as V]);
    }
    const all = [...rows.range(entries, [epoch, this.#slot[0]])].sort((a, b) => a[1][0] - b[1][0]);
    return all.values().map(([[, , key], row]) => [key, this.#valueIn(row)]);
  }

  /** Returns the lowest rank in the index. */
  firstRank(): number | undefined {
    return this.size === 0 ? undefined : this.#owner.rows.first(order, [this.#owner.epoch, this.#slot[0]])?.[0][2];
  }

  /** Returns the values up to a rank, in the order in which they were added. */
  upTo(most: number): V[] {
    const found: (readonly [position: number, key: string])[] = [];
    for (const [[, , rank, position], key] of this.#owner.rows.range(order, [this.#owner.epoch, this.#slot[0]])) {
      if (rank > most) break;
      found.push([position, key]);
    }
    return found.sort((a, b) => a[0] - b[0]).map(([, key]) => this.get(key) as V);
  }

  #row(key: string): Row | undefined {
    return this.size === 0 ? undefined : this.#owner.rows.get(entries, [this.#owner.epoch, this.#slot[0], key]);
  }

  #valueIn([, value]: Row): V {
    const { unpack } = this.#layout;
    return unpack ? unpack(value as never) : (value as V);
  }

  #unindex(row: Row): void {
    const { index } = this.#layout;
    if (index === undefined) return;
    const rank = index === true ? 0 : index(this.#valueIn(row));
    this.#owner.context.rows.delete(order, [this.#owner.epoch, this.#slot[0], rank, row[0]]);
  }
}

type Swept = [epoch: number] | [epoch: number, map: number];

/** Deletes the rows of a barrier's maps, or of one of them. If there are many, it continues at a deadline. */
export function sweep({ rows, schedule, time }: RowContext, payer: Payer, prefix: Swept): void {
  const [some, indexed] = [rows.range(entries, prefix), rows.range(order, prefix)];
  const deleted = [
    Array.from(some.take(maxSwept), ([key]) => rows.delete(entries, key)),
    Array.from(indexed.take(maxSwept), ([key]) => rows.delete(order, key)),
  ];
  if (deleted.every(({ length }) => length < maxSwept)) return;
  schedule({ at: time, key: sweepPrefix + JSON.stringify([payer.node, payer.name, prefix]), kind: 'timer' }, payer);
}

/** Continues a sweep. Returns false if the key of the deadline is not that of one. */
export function continueSweep(key: string, context: RowContext): boolean {
  if (!key.startsWith(sweepPrefix)) return false;
  const [node, name, prefix] = JSON.parse(key.slice(sweepPrefix.length)) as [NodeId, string, Swept];
  sweep(context, { node, name }, prefix);
  return true;
}
