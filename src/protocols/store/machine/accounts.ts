/** Counts the bytes of rows and large values: in all, for each node, and for what each node keeps under each name. */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Payer, type RowReader, table } from './rows.ts';
import type { Tables } from './tables.ts';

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
  /** The agreed time of the last command that did not fit, and the bytes that were in use then. */
  refusedAt: number;
  refusedWith: number;
  /** The share of the quota that was in use at the last announcement, in thousandths. */
  announced: number;
  /** The accounts that were charged last, the latest at the end. Their rows may lag, which spares most commands them. */
  recent: readonly Balance[];
}

type Owner = readonly [node: NodeId, reducer: string, name: string];

type Sized = readonly [...Owner, bytes: number];
/** `written` is what the account's row says. */
type Balance = readonly [account: number, ...Owner, bytes: number, written: number];

const maxRecent = 32;
const maxLagBytes = 64 * 1024;

const accounts = table<[account: number], Sized>('storage.account');
const numbers = table<Owner, number>('storage.number');
const nodes = table<[node: NodeId], number>('storage.node');
/** Accounts by the number of bits in their size, so that few changes move one. */
const bySize = table<[bits: number, account: number]>('storage.size');

const bitsOf = (bytes: number): number => (bytes < 2 ** 32 ? 32 - Math.clz32(bytes) : 32 + bitsOf(bytes / 2 ** 32));

export class Accounts {
  readonly #tables: Tables;
  readonly #totals: Totals;
  /** The charges that are not yet in the rows, by account. */
  readonly #charges = new Map<number, number>();
  /** The last lookup. It stays valid until an account is closed or a command is taken back. */
  #last: { readonly owner: Owner; readonly account: number } | undefined;

  constructor(tables: Tables, totals: Totals) {
    this.#tables = tables;
    this.#totals = totals;
  }

  /** Returns the number of an account, and opens it if necessary. */
  of(reducer: string, { node, name }: Payer): number {
    const last = this.#last;
    if (last?.owner[0] === node && last.owner[1] === reducer && last.owner[2] === name) return last.account;
    const owner = [node, reducer, name] as const;
    const recent = this.#totals.recent.findLast((one) => one[3] === name && one[2] === reducer && one[1] === node);
    const account = recent?.[0] ?? this.#tables.get(numbers, owner) ?? this.#open(owner);
    this.#last = { owner, account };
    return account;
  }

  charge(account: number, bytes: number): void {
    this.#charges.set(account, (this.#charges.get(account) ?? 0) + bytes);
  }

  /** Writes the charges, and closes the accounts that have become empty. */
  settle(): void {
    if (this.#charges.size === 0) return;
    for (const [account, bytes] of this.#charges) this.#settle(account, bytes);
    this.#charges.clear();
  }

  /** Forgets what was noted since the last `settle`. */
  discard(): void {
    this.#charges.clear();
    this.#last = undefined;
  }

  #open(owner: Owner): number {
    const account = ++this.#totals.lastAccount;
    this.#tables.set(numbers, owner, account);
    this.#tables.set(accounts, [account], [...owner, 0]);
    return account;
  }

  #settle(account: number, charged: number): void {
    const totals = this.#totals;
    // Common for counters. The code below would change nothing.
    if (charged === 0 && totals.recent.at(-1)?.[0] === account) return;
    const index = totals.recent.findLastIndex((one) => one[0] === account);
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
    return [account, ...found, found[3]];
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
