/**
 * The shares and uses that are newer than their rows. They are part of the snapshot, and change in the same
 * transactions as the rows. `shares.ts` decides what lags, and when it is written.
 *
 * Invariant: nothing depends on the order of the maps, which a restored replica does not have.
 */
import * as v from 'valibot';
import type { RecentReader, Share, Sort, Use } from './rows.ts';

export interface CountedShare {
  readonly number: number;
  readonly account: number;
  readonly share: Share;
  readonly bytes: number;
  /** False while it has no rows at all. */
  readonly isStored: boolean;
}

const [count, text] = [v.number(), v.string()];
export const recentSharesSchema = v.strictObject({
  /** The number, the account, the bytes, `isStored`, and the share. */
  shares: v.array(v.strictTuple([count, count, count, v.boolean(), text, text, text, text])),
  uses: v.array(v.strictTuple([text, count, count, count])),
});
type Saved = v.InferOutput<typeof recentSharesSchema>;

const keyOf = (account: number, [subject, sort, name, key]: Share): string =>
  `${account} ${sort} ${subject.length} ${name.length} ${subject}${name}${key}`;

export class RecentShares implements RecentReader {
  readonly #shares = new Map<number, CountedShare>();
  readonly #numbers = new Map<string, number>();
  readonly #uses = new Map<string, Use>();
  #undo: (() => void)[] = [];

  get size(): number {
    return this.#shares.size + this.#uses.size;
  }

  /** Sorted by number. */
  get shares(): CountedShare[] {
    return [...this.#shares.values()].sort((a, b) => a.number - b.number);
  }

  get uses(): (readonly [subject: string, use: Use])[] {
    return [...this.#uses].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  get(number: number): CountedShare | undefined {
    return this.#shares.get(number);
  }

  numberOf(account: number, share: Share): number | undefined {
    return this.#numbers.get(keyOf(account, share));
  }

  useOf(subject: string): Use | undefined {
    return this.#uses.get(subject);
  }

  unstored(subject: string, sort: Sort): Share[] {
    const found: Share[] = [];
    for (const { share, isStored } of this.#shares.values())
      if (!isStored && share[1] === sort && share[0] === subject) found.push(share);
    return found;
  }

  set(number: number, now: CountedShare | undefined): void {
    const before = this.#shares.get(number);
    if (before === now) return;
    this.#undo.push(() => this.#replace(number, now, before));
    this.#replace(number, before, now);
  }

  setUse(subject: string, now: Use | undefined): void {
    const before = this.#uses.get(subject);
    if (before === now) return;
    this.#undo.push(() => put(this.#uses, subject, before));
    put(this.#uses, subject, now);
  }

  commit(): void {
    if (this.#undo.length > 0) this.#undo = [];
  }

  rollBack(): void {
    for (let undo = this.#undo.pop(); undo !== undefined; undo = this.#undo.pop()) undo();
  }

  /** Returns undefined if no row lags. */
  snapshot(): Saved | undefined {
    if (this.size === 0) return undefined;
    return {
      shares: this.shares.map(({ number, account, bytes, isStored, share }) => [
        number,
        account,
        bytes,
        isStored,
        ...share,
      ]),
      uses: this.uses.map(([subject, use]) => [subject, ...use]),
    };
  }

  restore({ shares, uses }: Saved = { shares: [], uses: [] }): void {
    for (const map of [this.#shares, this.#numbers, this.#uses]) map.clear();
    for (const [number, account, bytes, isStored, subject, sort, name, key] of shares)
      this.set(number, { number, account, share: [subject, sort as Sort, name, key], bytes, isStored });
    for (const [subject, ...use] of uses) this.setUse(subject, use);
    this.commit();
  }

  #replace(number: number, before: CountedShare | undefined, now: CountedShare | undefined): void {
    put(this.#shares, number, now);
    if (before !== undefined && now !== undefined) return;
    const { account, share } = (before ?? now) as CountedShare;
    put(this.#numbers, keyOf(account, share), now && number);
  }
}

function put<K, V>(map: Map<K, V>, key: K, value: V | undefined): void {
  if (value === undefined) map.delete(key);
  else map.set(key, value);
}
