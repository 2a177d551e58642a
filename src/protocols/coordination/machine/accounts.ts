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
  /** The agreed time of the last command that did not fit. */
  refusedAt: number;
  /** The share of the quota that was in use at the last announcement, in thousandths. */
  announced: number;
}

type Owner = readonly [node: NodeId, reducer: string, name: string];

const accounts = table<[account: number], readonly [...Owner, bytes: number]>('storage.account');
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
    const account = this.#tables.get(numbers, owner) ?? this.#open(owner);
    this.#last = { owner, account };
    return account;
  }

  charge(account: number, bytes: number): void {
    this.#charges.set(account, (this.#charges.get(account) ?? 0) + bytes);
  }

  /** Writes the charges, and closes the accounts that have become empty. */
  settle(): void {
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

  #settle(account: number, bytes: number): void {
    const tables = this.#tables;
    const found = tables.get(accounts, [account]);
    if (found === undefined) throw new Error(`A row is charged to account ${account}, which does not exist.`);
    const [node, reducer, name, before] = found;
    const now = before + bytes;
    if (bytes === 0 && now > 0) return;
    tables.set(accounts, [account], now === 0 ? undefined : [node, reducer, name, now]);
    if (now === 0) {
      tables.set(numbers, [node, reducer, name], undefined);
      this.#last = undefined;
    }
    if (bitsOf(before) !== bitsOf(now)) {
      tables.set(bySize, [bitsOf(before), account], undefined);
      if (now > 0) tables.set(bySize, [bitsOf(now), account], true);
    }
    const ofNode = bytesOfNode(tables, node);
    tables.set(nodes, [node], ofNode + bytes || undefined);
    this.#totals.nodes += Math.sign(ofNode + bytes) - Math.sign(ofNode);
    this.#totals.bytes += bytes;
  }
}

export const bytesOfNode = (rows: RowReader, node: NodeId): number => rows.get(nodes, [node]) ?? 0;

/** Returns the largest accounts. Those whose sizes are within a factor of two come in any order. */
export const largestAccounts = (rows: RowReader, count: number): (readonly [...Owner, bytes: number])[] =>
  rows
    .range(bySize, [], { reverse: true })
    .take(count)
    .toArray()
    .flatMap(([[, account]]) => [rows.get(accounts, [account])].filter((found) => found !== undefined));
