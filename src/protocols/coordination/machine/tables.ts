/** Typed tables in a tree of rows, with writes that can be taken back. A stored row is the list `[mark, value]`. */
import { decodeValue } from '../../../base/encoding/codec.ts';
import { PayloadWriter } from '../../../base/encoding/payload-writer.ts';
import { messageOf } from '../../../base/errors.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import { FatalApplicationError } from '../../pbft/application.ts';
import { afterAll, decodeKey, encodeKey } from './keys.ts';
import type { Key, Prefix, RangeOptions, RowReader, Table } from './rows.ts';

export class Tables implements RowReader {
  readonly #tree: RowTree;
  /** The rows as they were before each write since the last `commit`. */
  readonly #undo: (readonly [key: string, row: Uint8Array | undefined])[] = [];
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
    return this.range(table, prefix, options).next().value;
  }

  *range<K extends Key, V>(
    { name }: Table<K, V>,
    prefix: Prefix<K>,
    { from, after, reverse = false }: RangeOptions<K> = {},
  ): Generator<readonly [K, V], undefined> {
    const start = encodeKey(name, prefix);
    const bounds = [reverse ? start + afterAll : start];
    if (from !== undefined) bounds.push(encodeKey(name, from) + (reverse ? afterAll : ''));
    if (after !== undefined) bounds.push(encodeKey(name, after) + (reverse ? '' : afterAll));
    let cursor = bounds.reduce((a, b) => (a < b === reverse ? a : b));
    for (let row = this.#seek(cursor, reverse); row?.[0].startsWith(start); row = this.#seek(cursor, reverse)) {
      cursor = reverse ? row[0] : `${row[0]}\0`;
      yield [decodeKey(name, row[0]) as K, valueIn<V>(row[1])];
    }
  }

  /** Writes a row that is charged to nobody; undefined deletes it. */
  set<K extends Key, V>(table: Table<K, V>, key: NoInfer<K>, value: NoInfer<V> | undefined): void {
    this.write(encodeKey(table.name, key), value === undefined ? undefined : rowOf(0, value));
  }

  /** Replaces or deletes a stored row, and returns the one that was there. */
  write(key: string, row: Uint8Array | undefined): Uint8Array | undefined {
    const before = this.#write(key, row);
    this.#undo.push([key, before]);
    this.writes += 1;
    return before;
  }

  commit(): void {
    this.#undo.length = 0;
  }

  rollBack(): void {
    for (let last = this.#undo.pop(); last !== undefined; last = this.#undo.pop()) this.#write(...last);
  }

  #read(key: string): Uint8Array | undefined {
    try {
      return this.#tree.get(key);
    } catch (error) {
      throw fatal(error);
    }
  }

  #seek(key: string, reverse: boolean): readonly [string, Uint8Array] | undefined {
    try {
      return reverse ? this.#tree.lower(key) : this.#tree.ceiling(key);
    } catch (error) {
      throw fatal(error);
    }
  }

  #write(key: string, row: Uint8Array | undefined): Uint8Array | undefined {
    try {
      return row === undefined ? this.#tree.delete(key) : this.#tree.put(key, row);
    } catch (error) {
      throw fatal(error);
    }
  }
}

/** The other replicas can read their disks. If this one reported a failed command instead, it would diverge. */
const fatal = (cause: unknown): FatalApplicationError => new FatalApplicationError(messageOf(cause), { cause });

const writer = new PayloadWriter();
const sorted = { sorted: true };

/** Like `encodeValue`, but in pooled memory, which is faster. The tree copies the row. */
export function rowOf(mark: number, value: unknown): Uint8Array {
  writer.begin(Number.POSITIVE_INFINITY, sorted);
  writer.value([mark, value]);
  return writer.finish(false);
}

export function valueIn<V>(row: Uint8Array): V {
  const decoded = decodeValue(row);
  if (!decoded.ok) throw new FatalApplicationError(`A row of the agreed state cannot be read: ${decoded.reason}`);
  return (decoded.value as readonly unknown[])[1] as V;
}

/** Reads the mark, a CBOR unsigned integer, without decoding the value. */
export function markIn(row: Uint8Array): number {
  const head = row[1] as number;
  if (head < 24) return head;
  let mark = 0;
  for (let at = 2; at < 2 + (1 << (head - 24)); at++) mark = mark * 256 + (row[at] as number);
  return mark;
}
