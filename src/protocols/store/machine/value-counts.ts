/** Counts the rows that refer to each large value. A value exists from its reservation until the last of them is gone. */
import { referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';
import type { Accounts } from './accounts.ts';
import { type RowReader, table } from './rows.ts';
import type { Tables } from './tables.ts';

/**
 * - `reserved`: a node may upload it. It may never arrive.
 * - `used`: a quorum has stored it, and a reducer has referred to it.
 */
export type ValueState = 'reserved' | 'used';

export interface KnownValue<State = ValueState> extends ValueReference {
  readonly state: State;
}

/** What a validator must know to keep the right chunks. The same hash with another size is another value. */
export interface MachineValues {
  stateOf(value: ValueReference): ValueState | undefined;
  /** Returns up to `limit` values in the order of their hashes. */
  after(value: ValueReference | undefined, limit: number): KnownValue[];
  /** Calls `listener` after each command that changes a value, also in a replay, but not for `restore`. */
  listen(listener: (change: KnownValue<ValueState | 'released'>) => void): () => void;
}

const values = table<[hash: string, bytes: number], readonly [rows: number, account: number, isUsed: boolean]>(
  'values.count',
);

interface Change extends ValueReference {
  rows: number;
  /** The account of the first new reservation, and of the first other new row. */
  reserver?: number;
  user?: number;
}

export class ValueCounts implements MachineValues {
  readonly #tables: Tables;
  readonly #accounts: Accounts;
  readonly #changes = new Map<string, Change>();
  readonly #news: KnownValue<ValueState | 'released'>[] = [];
  readonly #listeners = new Set<Parameters<MachineValues['listen']>[0]>();

  constructor(tables: Tables, accounts: Accounts) {
    this.#tables = tables;
    this.#accounts = accounts;
  }

  stateOf({ hash, bytes }: ValueReference): ValueState | undefined {
    const found = this.#tables.get(values, [hash, bytes]);
    return found && (found[2] ? 'used' : 'reserved');
  }

  after(value: ValueReference | undefined, limit: number): KnownValue[] {
    const rows: RowReader = this.#tables;
    return rows
      .range(values, [], { after: value && [value.hash, value.bytes] })
      .take(limit)
      .map(([[hash, bytes], [, , isUsed]]): KnownValue => ({ hash, bytes, state: isUsed ? 'used' : 'reserved' }))
      .toArray();
  }

  listen(listener: Parameters<MachineValues['listen']>[0]): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  add(value: ValueReference, account: number, role: 'reserver' | 'user'): void {
    const change = this.#changeOf(value);
    change.rows += 1;
    change[role] ??= account;
  }

  remove(value: ValueReference): void {
    this.#changeOf(value).rows -= 1;
  }

  /** Returns the values that got a row other than a reservation since the last `settle`. */
  newlyUsed(): ValueReference[] {
    return this.#changes.size === 0 ? [] : [...this.#changes.values()].filter(({ user }) => user !== undefined);
  }

  /** Writes the counts, and charges each value once: to its first user. Returns false if a value is unknown. */
  settle(): boolean {
    if (this.#changes.size === 0) return true;
    for (const change of this.#changes.values()) if (!this.#settle(change)) return false;
    this.#changes.clear();
    return true;
  }

  /** Tells the listeners what was settled. */
  commit(): void {
    if (this.#news.length === 0) return;
    for (const news of this.#news.splice(0)) for (const listener of this.#listeners) listener(news);
  }

  discard(): void {
    this.#changes.clear();
    this.#news.length = 0;
  }

  #changeOf({ hash, bytes }: ValueReference): Change {
    const key = `${hash} ${bytes}`;
    const change = this.#changes.get(key) ?? { hash, bytes, rows: 0 };
    this.#changes.set(key, change);
    return change;
  }

  #settle({ hash, bytes, rows: added, reserver, user }: Change): boolean {
    const found = this.#tables.get(values, [hash, bytes]);
    const [before = 0, payer = reserver, wasUsed = false] = found ?? [];
    if (payer === undefined) return false;
    const rows = before + added;
    const isUsed = wasUsed || user !== undefined;
    const account = wasUsed ? payer : (user ?? payer);
    if (found !== undefined) this.#accounts.charge(payer, -bytes);
    if (rows > 0) this.#accounts.charge(account, bytes);
    this.#tables.set(values, [hash, bytes], rows > 0 ? [rows, account, isUsed] : undefined);
    if (rows === 0) this.#news.push({ hash, bytes, state: 'released' });
    else if (found === undefined || isUsed !== wasUsed) {
      this.#news.push({ hash, bytes, state: isUsed ? 'used' : 'reserved' });
    }
    return true;
  }
}

/** Adds the references anywhere in `value` to `found`. */
export function referencesIn(value: unknown, found: ValueReference[] = []): ValueReference[] {
  if (typeof value !== 'object' || value === null) return found;
  if (value instanceof Uint8Array) {
    const reference = referenceIn(value);
    if (reference !== undefined) found.push(reference);
  } else {
    const isListed = Array.isArray(value) || value instanceof Map;
    for (const item of isListed ? value : Object.values(value)) referencesIn(item, found);
  }
  return found;
}
