/** Typed tables in a tree of rows, with writes that can be taken back. */
import { messageOf } from '../../../base/errors.ts';
import type { RowValue } from '../../../storage/tree/page.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import { FatalApplicationError } from '../../pbft/application.ts';
import { afterAll, decodeKey, encodeKey } from './keys.ts';
import { encodedRow, heldRow, valueIn } from './row-values.ts';
import type { Key, Prefix, RangeOptions, RowReader, Table } from './rows.ts';

export class Tables implements RowReader {
  readonly #tree: RowTree;
  /** The rows as they were before each write since the last `commit`. */
  #undo: (readonly [key: string, row: RowValue | undefined])[] = [];
  /** How many rows were ever written here. Only differences are the same at every replica. */
  writes = 0;

  constructor(tree: RowTree) {
    this.#tree = tree;
  }

  get<K extends Key, V>(table: Table<K, V>, key: K): V | undefined {
    const row = this.#read(encodeKey(table.name, key));
    return row && valueIn<V>(row);
  }

  has<K extends Key>(table: Table<K, unknown>, key: K): boolean {
    return this.#read(encodeKey(table.name, key)) !== undefined;
  }

  first<K extends Key, V>(
    table: Table<K, V>,
    prefix: Prefix<K>,
    options?: RangeOptions<K>,
  ): readonly [K, V] | undefined {
    const start = encodeKey(table.name, prefix);
    const row = this.#seek(cursorOf(table.name, start, options), options?.reverse ?? false);
    return row?.[0].startsWith(start) ? [decodeKey(table.name, row[0]) as K, valueIn<V>(row[1])] : undefined;
  }

  *range<K extends Key, V>(
    { name }: Table<K, V>,
    prefix: Prefix<K>,
    options?: RangeOptions<K>,
  ): Generator<readonly [K, V], undefined> {
    const start = encodeKey(name, prefix);
    const reverse = options?.reverse ?? false;
    let cursor = cursorOf(name, start, options);
    for (let row = this.#seek(cursor, reverse); row?.[0].startsWith(start); row = this.#seek(cursor, reverse)) {
      cursor = reverse ? row[0] : `${row[0]}\0`;
      yield [decodeKey(name, row[0]) as K, valueIn<V>(row[1])];
    }
  }

  /** Writes a row that is charged to nobody; undefined deletes it. */
  set<K extends Key, V>(table: Table<K, V>, key: NoInfer<K>, value: NoInfer<V> | undefined): void {
    this.write(
      encodeKey(table.name, key),
      value === undefined ? undefined : (heldRow(0, value) ?? encodedRow(0, value)),
    );
  }

  /** Replaces or deletes a stored row, and returns the one that was there. */
  write(key: string, row: RowValue | undefined): RowValue | undefined {
    const before = this.#write(key, row);
    this.#undo.push([key, before]);
    this.writes += 1;
    return before;
  }

  commit(): void {
    this.#undo = [];
  }

  rollBack(): void {
    for (let last = this.#undo.pop(); last !== undefined; last = this.#undo.pop()) this.#write(...last);
  }

  #read(key: string): RowValue | undefined {
    try {
      return this.#tree.get(key);
    } catch (error) {
      throw fatal(error);
    }
  }

  #seek(key: string, reverse: boolean): readonly [string, RowValue] | undefined {
    try {
      return reverse ? this.#tree.lower(key) : this.#tree.ceiling(key);
    } catch (error) {
      throw fatal(error);
    }
  }

  #write(key: string, row: RowValue | undefined): RowValue | undefined {
    try {
      return row === undefined ? this.#tree.delete(key) : this.#tree.put(key, row);
    } catch (error) {
      throw fatal(error);
    }
  }
}

/** Returns where a range begins whose keys all start with `start`. */
function cursorOf<K extends Key>(table: string, start: string, options: RangeOptions<K> | undefined): string {
  if (options === undefined) return start;
  const { from, after, reverse = false } = options;
  const bounds = [reverse ? start + afterAll : start];
  if (from !== undefined) bounds.push(encodeKey(table, from) + (reverse ? afterAll : ''));
  if (after !== undefined) bounds.push(encodeKey(table, after) + (reverse ? '' : afterAll));
  return bounds.reduce((a, b) => (a < b === reverse ? a : b));
}

/** The other replicas can read their disks. If this one reported a failed command instead, it would diverge. */
const fatal = (cause: unknown): FatalApplicationError => new FatalApplicationError(messageOf(cause), { cause });
