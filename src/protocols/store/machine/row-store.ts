/** The rows of all reducers, changed one transaction at a time. It is the only place that counts their bytes. */

import { referenceIn, type ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { RowValue } from '../../../storage/tree/page.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import type { ProofStore } from '../../pbft/application.ts';
import { type Follows, newestFormat, rulesOf } from './formats.ts';
import type { RecentShares } from './recent-shares.ts';
import { type Key, type Payer, type RowReader, type Rows, type Table, table, uncharged } from './rows.ts';
import { chargedShare, Shares } from './shares.ts';
import { encodedRow, heldRow, markIn, Tables, valueIn } from './tables.ts';

export interface ProofRows extends ProofStore {
  /** Keeps the proofs so far as those of a former group, because stored runs may have its certificates. */
  retire(group: string): void;
}

/** The reducer whose rows make a large value exist. */
export const reservingReducer = 'values';

/** Accounts are numbered from 1. */
const noAccount = 0;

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
  readonly #shares: Shares;
  readonly #follows: () => Follows;
  #committed: Totals;

  /** `features` returns those of the present format. */
  constructor(tree: RowTree, quota: number, follows: () => Follows = () => rulesOf(newestFormat)) {
    this.#follows = follows;
    this.totals = noTotals(quota);
    this.#committed = { ...this.totals };
    this.#tables = new Tables(tree);
    this.#accounts = new Accounts(this.#tables, this.totals);
    this.#shares = new Shares(this.#tables, this.#accounts, follows);
    this.values = new ValueCounts(this.#tables, this.#shares);
  }

  get reader(): RowReader {
    return this.#tables;
  }

  /** They are part of the snapshot, like `totals`. */
  get recentShares(): Pick<RecentShares, 'snapshot' | 'restore'> {
    return this.#tables.recent;
  }

  /** The number of rows written so far. Only differences are the same at every replica. */
  get writes(): number {
    return this.#tables.writes;
  }

  /** These rows are charged to nobody, so a full store can still change its validators. Use it between transactions. */
  readonly proofs: ProofRows = {
    get: (epoch) => this.#tables.get(proofs, [this.#generation, epoch]),
    put: (epoch, proof) => {
      this.#tables.set(proofs, [this.#generation, epoch], Uint8Array.from(proof));
      this.#tables.commit();
    },
    getFormer: (group, epoch) => {
      const generation = this.#tables.get(generations, [group]);
      return generation === undefined ? undefined : this.#tables.get(proofs, [generation, epoch]);
    },
    retire: (group) => {
      if (this.proofs.get(1) === undefined) return;
      this.#tables.set(generations, [group], this.#generation);
      this.#tables.set(generations, [''], this.#generation + 1);
      this.#tables.commit();
    },
  };

  get #generation(): number {
    return this.#tables.get(generations, ['']) ?? 0;
  }

  rowsOf(reducer: string): Rows {
    const tables = this.#tables;
    return {
      recent: tables.recent,
      get: (table, key) => tables.get(table, key),
      has: (table, key) => tables.has(table, key),
      first: (table, prefix, options) => tables.first(table, prefix, options),
      range: (table, prefix, options) => tables.range(table, prefix, options),
      put: (table, key, value, payer) => this.#put(reducer, table, key, value, payer),
      subjectOf: (table, key) => this.#shares.subjectOf(Math.floor((tables.markOf(table, key) ?? 0) / 2)),
      payerOf: (table, key) => tables.get(accounts, [Math.floor((tables.markOf(table, key) ?? 0) / 2)])?.[0],
      delete: (table, key) => this.#replace(tables.textOf(table, key), undefined),
    };
  }

  /** Brings `totals` up to date. Returns false if a row refers to an unknown value; then call `rollBack`. */
  settle(): boolean {
    if (!this.values.settle()) return false;
    this.#shares.settle();
    this.#accounts.settle();
    return true;
  }

  commit(): void {
    this.#shares.catchUp();
    this.#tables.commit();
    this.#committed = { ...this.totals };
    this.values.commit();
  }

  /** Returns to the state of the last `commit`. */
  rollBack(): void {
    this.#tables.rollBack();
    this.restore(this.#committed);
  }

  /** Replaces the totals and drops the open transaction. Call it when the tree has been opened at another root. */
  restore(totals: Totals): void {
    this.#tables.commit();
    this.#shares.discard();
    this.#accounts.discard();
    this.values.discard();
    delete this.totals.keyForgottenAt;
    if (totals.history === undefined) delete this.totals.history;
    this.#committed = { ...Object.assign(this.totals, totals) };
  }

  /** The mark of a row is twice the number of its account or share, plus one if it holds references. */
  #put(reducer: string, table: Table<Key, unknown>, key: Key, value: unknown, payer: Payer): void {
    const text = this.#tables.textOf(table, key);
    const whole = payer === uncharged ? noAccount : this.#accounts.of(reducer, payer);
    const share = payer.share && chargedShare(payer.share, this.#follows());
    const account = share === undefined ? whole : this.#shares.of(whole, share);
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
    if (row !== undefined) this.#shares.charge(account, keyBytes + row.length);
    if (before === undefined) return false;
    const mark = markIn(before);
    this.#shares.charge(Math.floor(mark / 2), -(keyBytes + before.length));
    if (mark % 2 === 1) for (const reference of referencesIn(valueIn(before))) this.values.remove(reference);
    return true;
  }
}

/** The sums that every command needs. They are part of the snapshot. */
export interface Totals {
  bytes: number;
  /** How many nodes are charged for something. */
  nodes: number;
  lastAccount: number;
  quota: number;
  /** How many `spare` deadlines came early, and the agreed time of the last. */
  forgotten: number;
  forgottenAt: number;
  /** The date at which an idempotency key was last forgotten early. Absent until one is. */
  keyForgottenAt?: number;
  /** The agreed time of the last command that did not fit, and the bytes that were in use then. */
  refusedAt: number;
  refusedWith: number;
  /** The share of the quota that was in use at the last announcement, in thousandths. */
  announced: number;
  /** Absent until the usage has changed with `usageHistory`. */
  history?: UsageHistory;
  /** The accounts that were charged last, the latest at the end. Their rows may lag, which spares most commands them. */
  recent: readonly Balance[];
}

/** The least and the most bytes that were in use during a day, and the quota at its start. */
export type DayOfUsage = readonly [low: number, high: number, quota: number];

/** It is part of the agreed state, so it outlasts every node. The commands that come anyway keep it up to date. */
export type UsageHistory = {
  /** Counted from 1970, in UTC. */
  readonly day: number;
  readonly today: DayOfUsage;
  /** Oldest first. */
  readonly past: readonly DayOfUsage[];
};

type Owner = readonly [node: NodeId, reducer: string, name: string];

type Sized = readonly [...Owner, bytes: number];
/** `written` is what the account's row says. */
type Balance = readonly [account: number, ...Owner, bytes: number, written: number];
/** A balance is a list because snapshots hold it. These are the positions of the fields that identify it. */
const field = { account: 0, node: 1, reducer: 2, name: 3 } as const;

const maxRecent = 32;
const maxLagBytes = 64 * 1024;

const proofs = table<[generation: number, epoch: number], Uint8Array>('succession.proofs');
/** Numbers the groups that have had this state. The present one has the empty key. */
const generations = table<[group: string], number>('succession.generation');
const accounts = table<[account: number], Sized>('storage.account');
const numbers = table<Owner, number>('storage.number');
const nodes = table<[node: NodeId], number>('storage.node');
/** Accounts by the number of bits in their size, so that few changes move one. */
const bySize = table<[bits: number, account: number]>('storage.size');

const bitsOf = (bytes: number): number => (bytes < 2 ** 32 ? 32 - Math.clz32(bytes) : 32 + bitsOf(bytes / 2 ** 32));

/** Counts the bytes of rows and large values: in all, for each node, and for what each node keeps under each name. */
class Accounts {
  readonly #tables: Tables;
  readonly #totals: Totals;
  /** The charges that are not yet in the rows, by account. */
  #charges = new Map<number, number>();
  /** The last lookup. It stays valid until an account is closed or a command is taken back. */
  #last: (Payer & { readonly reducer: string; readonly account: number }) | undefined;

  constructor(tables: Tables, totals: Totals) {
    this.#tables = tables;
    this.#totals = totals;
  }

  /** Returns the number of an account, and opens it if necessary. */
  of(reducer: string, { node, name }: Payer): number {
    const last = this.#last;
    if (last?.node === node && last.reducer === reducer && last.name === name) return last.account;
    const owner = [node, reducer, name] as const;
    const recent = this.#totals.recent.findLast(
      (one) => one[field.name] === name && one[field.reducer] === reducer && one[field.node] === node,
    );
    const account = recent?.[field.account] ?? this.#tables.get(numbers, owner) ?? this.#open(owner);
    this.#last = { node, reducer, name, account };
    return account;
  }

  charge(account: number, bytes: number): void {
    if (account === noAccount) return;
    this.#charges.set(account, (this.#charges.get(account) ?? 0) + bytes);
  }

  /** Writes the charges, and closes the accounts that have become empty. */
  settle(): void {
    if (this.#charges.size === 0) return;
    for (const [account, bytes] of this.#charges) this.#settle(account, bytes);
    // Cheaper than `clear`, which gives a long-lived map its new table in the old generation.
    this.#charges = new Map();
  }

  /** Forgets the charges since the last `settle`. */
  discard(): void {
    this.#charges.clear();
    this.#last = undefined;
  }

  nextNumber(): number {
    return ++this.#totals.lastAccount;
  }

  #open(owner: Owner): number {
    const account = this.nextNumber();
    this.#tables.set(numbers, owner, account);
    this.#tables.set(accounts, [account], [...owner, 0]);
    return account;
  }

  #settle(account: number, charged: number): void {
    const totals = this.#totals;
    // Counters often rewrite a row at the same size. If its account is the latest, nothing changes.
    if (charged === 0 && totals.recent.at(-1)?.[field.account] === account) return;
    const index = totals.recent.findLastIndex((one) => one[field.account] === account);
    const {
      1: node,
      2: reducer,
      3: name,
      4: before,
      5: written,
    } = index < 0 ? this.#read(account) : (totals.recent[index] as Balance);
    const bytes = before + charged;
    const isDue = written === 0 || bytes === 0 || Math.abs(bytes - written) > maxLagBytes;
    if (isDue) this.#write([account, node, reducer, name, bytes, written]);
    const recent = index < 0 ? [...totals.recent] : totals.recent.toSpliced(index, 1);
    if (bytes > 0) recent.push([account, node, reducer, name, bytes, isDue ? bytes : written]);
    if (recent.length > maxRecent) this.#write(recent.shift() as Balance);
    totals.recent = recent;
    totals.bytes += charged;
  }

  #read(account: number): Balance {
    const found = this.#tables.get(accounts, [account]);
    if (found === undefined) throw new Error(`A row is charged to account ${account}, which does not exist.`);
    const [node, reducer, name, bytes] = found;
    return [account, node, reducer, name, bytes, bytes];
  }

  #write([account, node, reducer, name, bytes, written]: Balance): void {
    const tables = this.#tables;
    tables.set(accounts, [account], bytes === 0 ? undefined : [node, reducer, name, bytes]);
    if (bytes === 0) {
      tables.set(numbers, [node, reducer, name], undefined);
      this.#last = undefined;
    }
    if (bitsOf(written) !== bitsOf(bytes)) {
      tables.set(bySize, [bitsOf(written), account], undefined);
      if (bytes > 0) tables.set(bySize, [bitsOf(bytes), account], true);
    }
    const before = tables.get(nodes, [node]) ?? 0;
    const now = before + bytes - written;
    tables.set(nodes, [node], now === 0 ? undefined : now);
    this.#totals.nodes += Math.sign(now) - Math.sign(before);
  }
}

export function bytesOfNode(rows: RowReader, { recent }: Totals, node: NodeId): number {
  const lag = recent.reduce((sum, [, of, , , bytes, written]) => (of === node ? sum + bytes - written : sum), 0);
  return (rows.get(nodes, [node]) ?? 0) + lag;
}

/** Returns the recent accounts, and `count` of the largest. Among sizes within a factor of two, any may be left out. */
export function largestAccounts(rows: RowReader, { recent }: Totals, count: number): Sized[] {
  const found = new Map(
    recent.map(([account, node, reducer, name, bytes]): [number, Sized] => [account, [node, reducer, name, bytes]]),
  );
  for (const [[, account]] of rows.range(bySize, [], { reverse: true }).take(count)) {
    const sized = found.get(account) ?? rows.get(accounts, [account]);
    if (sized !== undefined) found.set(account, sized);
  }
  return [...found.values()];
}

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

/** Counts the rows that refer to each large value. A value exists from its reservation until the last of them is gone. */
class ValueCounts implements MachineValues {
  readonly #tables: Tables;
  readonly #accounts: Pick<Accounts, 'charge'>;
  readonly #changes = new Map<string, Change>();
  readonly #news: KnownValue<ValueState | 'released'>[] = [];
  readonly #listeners = new Set<Parameters<MachineValues['listen']>[0]>();

  constructor(tables: Tables, accounts: Pick<Accounts, 'charge'>) {
    this.#tables = tables;
    this.#accounts = accounts;
  }

  stateOf({ hash, bytes }: ValueReference): ValueState | undefined {
    const found = this.#tables.get(values, [hash, bytes]);
    const [, , isUsed] = found ?? [];
    return found && (isUsed ? 'used' : 'reserved');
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
