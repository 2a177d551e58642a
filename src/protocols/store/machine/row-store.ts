/** The rows of all reducers, changed one transaction at a time. It is the only place that counts their bytes. */
import type { RowValue } from '../../../storage/tree/page.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import { Accounts, type Totals } from './accounts.ts';
import { encodeKey } from './keys.ts';
import { encodedRow, heldRow, markIn, valueIn } from './row-values.ts';
import type { Key, Payer, RowReader, Rows, Table } from './rows.ts';
import { Tables } from './tables.ts';
import { referencesIn, ValueCounts } from './value-counts.ts';

/** The reducer whose rows make a large value exist. */
export const reservingReducer = 'values';

export const noTotals = (quota: number): Totals => ({
  bytes: 0,
  nodes: 0,
  lastAccount: 0,
  quota,
  forgotten: 0,
  forgottenAt: 0,
  refusedAt: 0,
  refusedWith: 0,
  announced: 0,
  recent: [],
});

export class RowStore {
  readonly totals: Totals;
  readonly values: ValueCounts;
  readonly #tables: Tables;
  readonly #accounts: Accounts;
  #committed: Totals;

  constructor(tree: RowTree, quota: number) {
    this.totals = noTotals(quota);
    this.#committed = { ...this.totals };
    this.#tables = new Tables(tree);
    this.#accounts = new Accounts(this.#tables, this.totals);
    this.values = new ValueCounts(this.#tables, this.#accounts);
  }

  get reader(): RowReader {
    return this.#tables;
  }

  /** See `Tables.writes`. */
  get writes(): number {
    return this.#tables.writes;
  }

  rowsOf(reducer: string): Rows {
    const tables = this.#tables;
    return {
      get: (table, key) => tables.get(table, key),
      has: (table, key) => tables.has(table, key),
      first: (table, prefix, options) => tables.first(table, prefix, options),
      range: (table, prefix, options) => tables.range(table, prefix, options),
      put: (table, key, value, payer) => this.#put(reducer, table, key, value, payer),
      delete: (table, key) => this.#replace(encodeKey(table.name, key), undefined),
    };
  }

  /** Brings `totals` up to date. Returns false if a row refers to an unknown value; then call `rollBack`. */
  settle(): boolean {
    if (!this.values.settle()) return false;
    this.#accounts.settle();
    return true;
  }

  commit(): void {
    this.#tables.commit();
    this.#committed = { ...this.totals };
    this.values.commit();
  }

  /** Returns to the state of the last `commit`. */
  rollBack(): void {
    this.#tables.rollBack();
    this.restore(this.#committed);
  }

  /** Call it when the tree has been opened at another root. */
  restore(totals: Totals): void {
    this.#tables.commit();
    this.#accounts.discard();
    this.values.discard();
    this.#committed = { ...Object.assign(this.totals, totals) };
  }

  /** The mark of a row is twice its account, plus one if it holds references. */
  #put(reducer: string, table: Table<Key, unknown>, key: Key, value: unknown, payer: Payer): void {
    const text = encodeKey(table.name, key);
    const account = this.#accounts.of(reducer, payer);
    this.#replace(text, heldRow(2 * account, value) ?? this.#encode(reducer, account, value), account);
  }

  #encode(reducer: string, account: number, value: unknown): RowValue {
    const references = referencesIn(value);
    const row = encodedRow(2 * account + Math.sign(references.length), value);
    const role = reducer === reservingReducer ? 'reserver' : 'user';
    for (const reference of references) this.values.add(reference, account, role);
    return row;
  }

  #replace(key: string, row: RowValue | undefined, account = 0): boolean {
    const keyBytes = Buffer.byteLength(key);
    const before = this.#tables.write(key, row);
    if (row !== undefined) this.#accounts.charge(account, keyBytes + row.length);
    if (before === undefined) return false;
    const mark = markIn(before);
    this.#accounts.charge(Math.floor(mark / 2), -(keyBytes + before.length));
    if (mark % 2 === 1) for (const reference of referencesIn(valueIn(before))) this.values.remove(reference);
    return true;
  }
}
