/**
 * Counts what each subject stores, and holds that to its limits.
 *
 * A row that a subject has caused is charged to a *share*: the part of an account that one subject has in one thing. A
 * share exists exactly while something is charged to it. So the shares are also the index of all that a subject has,
 * and no reducer keeps that in step. Only its runs are too many for that: they have one *common share*, without a name,
 * and the journal lists them.
 *
 * The rows of shares and uses may *lag*: their last changes are in `RecentShares`, and every reader here looks there too.
 * So the calls of a subject write no row for its account, and the share of a short run never has one.
 *
 * Invariants:
 * - A subject's `Use` is the sum of its shares.
 * - What has become empty goes at once, from both places. So nothing names a subject that was erased.
 */

import { subjectOfLink } from '../../../base/links/links.ts';
import { peerIn, subjectFrom } from '../../../base/links/users.ts';
import { type Answer, refused } from './context.ts';
import type { Follows } from './formats.ts';
import type { CountedShare } from './recent-shares.ts';
import { type RowReader, type Share, type Sort, table, type Use } from './rows.ts';
import { storeRules } from './rules.ts';
import type { Tables } from './tables.ts';

const shares = table<[number: number], readonly [account: number, bytes: number, ...Share]>('subjects.share');
const sharesBySubject = table<readonly [...Share, account: number], number>('subjects.of');
/** Who has a share in each thing that several may write. */
const sharers = table<[sort: Sort, name: string, subject: string, number: number]>('subjects.in');
const uses = table<[subject: string], Use>('subjects.use');
const subjectsBySize = table<[bytes: number, subject: string]>('subjects.size');

export const shareOf = (subject: string | undefined, sort: Sort, name: string, key = ''): Share | undefined =>
  subject === undefined ? undefined : [subject, sort, name, key];

/** Returns the share that is charged for the rows of a thing, if any. */
export function chargedShare(share: Share, follows: Follows): Share | undefined {
  const subjects = follows(storeRules.subjects);
  const packedIndex = follows(storeRules.packedIndex);
  if (!subjects) return undefined;
  return packedIndex && share[1] === 'run' ? [share[0], 'run', '', ''] : share;
}

export const sharedSorts = ['agent', 'stream', 'document'] as const;
const mayBeShared = (sort: Sort): boolean => sharedSorts.some((one) => one === sort);

/** Shares are numbered from here, so that the mark of a row tells them from accounts without a lookup. */
const firstShare = 2 ** 44;

/** About what the rows of a share take. They are charged to it, because they can outweigh a small entry. */
const overheadOf = (share: Share): number => 96 + 2 * Buffer.byteLength(share.join(''));

/** When more shares and uses lag, they are written. That takes up to about a thousand rows. */
const maxLagging = 256;

const storedUseOf = (rows: RowReader, subject: string): Use => rows.get(uses, [subject]) ?? [0, 0, 0];

export const useOf = (rows: RowReader, subject: string): Use =>
  rows.recent.useOf(subject) ?? storedUseOf(rows, subject);

/** Returns the subjects that store most, the largest first. */
export function largestSubjects(rows: RowReader, count: number): string[] {
  const stored = rows
    .range(subjectsBySize, [], { reverse: true })
    .map(([key]) => key)
    .filter(([, subject]) => rows.recent.useOf(subject) === undefined);
  return [...stored.take(count), ...rows.recent.uses.map(([subject, [bytes]]) => [bytes, subject] as const)]
    .sort((a, b) => b[0] - a[0] || (a[1] < b[1] ? 1 : -1))
    .slice(0, count)
    .map(([, subject]) => subject);
}

type Limits = readonly [until: number, storedBytes: number | undefined, openWork: number | undefined, isPooled?: true];
export const limits = table<[subject: string], Limits>('subjects.limit');

/** A peer can name as many users as it likes. So a link with limits has a *pool*: its use together with theirs. */
const pools = table<[link: string], Use>('subjects.pool');

const isOfLink = (subject: string): boolean => subject.startsWith('link:');

function linkOf(subject: string): string | undefined {
  // Each write of a user comes through here.
  if (!isOfLink(subject)) return undefined;
  const peer = peerIn(subject);
  return peer && subjectOfLink(peer);
}

/** Returns the link whose limits apply to a subject, if any. */
function pooledIn(rows: RowReader, subject: string): string | undefined {
  const link = linkOf(subject);
  return link !== undefined && rows.get(limits, [link])?.[3] ? link : undefined;
}

const poolOf = (rows: RowReader, link: string): Use =>
  rows.get(pools, [link]) ??
  aliasesOf(rows, link).reduce((sum, one) => addUse(sum, useOf(rows, one)), useOf(rows, link));

/** Returns the use that counts against a subject's limits. */
export function limitedUseOf(rows: RowReader, subject: string): Use {
  const link = pooledIn(rows, subject);
  return link === undefined ? useOf(rows, subject) : poolOf(rows, link);
}

const addUse = (to: Use, use: Use, times = 1): Use => [
  to[0] + times * use[0],
  to[1] + times * use[1],
  to[2] + times * use[2],
];

/**
 * Yields the *aliases* of a subject that store anything, in order. Those of a link are its users. Those of a user are
 * the subjects under which peers have sent work for that user, and finding them costs a few lookups for each link.
 */
export function* aliasesOf(rows: RowReader, subject: string, after = ''): Generator<string, void> {
  const firstFrom = (least: string): string => rows.first(uses, [], { from: [least] })?.[0][0] ?? '';
  const link = peerIn(subject);
  if (link !== undefined) {
    if (subject !== subjectOfLink(link)) return;
    for (const [[one]] of rows.range(uses, [], { after: [after || `${subject}/`] })) {
      if (!one.startsWith(`${subject}/`)) return;
      yield one;
    }
    return;
  }
  // '0' follows '/', so this skips the other users of a link.
  const behind = (one: string): string => (one.includes('/') ? `${one.split('/', 1)[0]}0` : `${one}\0`);
  for (let one = firstFrom(after ? behind(after) : 'link:'); isOfLink(one); one = firstFrom(behind(one))) {
    const alias = subjectFrom(peerIn(one) ?? '', subject);
    if (one.includes('/') && rows.has(uses, [alias])) yield alias;
  }
}

/** Returns a refusal if a change adds to what is then beyond a limit. What adds nothing always passes. */
export function beyondLimits(rows: RowReader, subject: string, before: Use, after: Use): Answer | undefined {
  const [, storedBytes, openWork] = rows.get(limits, [pooledIn(rows, subject) ?? subject]) ?? [];
  const check = (at: 0 | 1 | 2, limit: string, most: number | undefined): Answer | undefined =>
    most !== undefined && after[at] > Math.max(most, before[at])
      ? refused('LIMIT_EXCEEDED', { reason: 'client-limit', subject, limit, most })
      : undefined;
  // A request that deletes needs its answer kept too, so answers are refused only when they alone fill the limit.
  return check(1, 'openWork', openWork) ?? check(after[2] > before[2] ? 2 : 0, 'storedBytes', storedBytes);
}

/** Returns whether a subject has room for more open work, which takes bytes too. */
export function mayOpenWork(rows: RowReader, subject: string): boolean {
  const use = limitedUseOf(rows, subject);
  return beyondLimits(rows, subject, use, [use[0] + 1, use[1] + 1, use[2]]) === undefined;
}

export type Thing = readonly [name: string, key: string];

const precedes = (a: Thing, b: Thing): boolean => (a[0] === b[0] ? a[1] < b[1] : a[0] < b[0]);

/** Returns a subject's next thing of a sort. It has a share in the account of each node that has written it. */
export function nextThing(rows: RowReader, subject: string, sort: Sort, after: Thing | undefined): Thing | undefined {
  const [key] = rows.first(sharesBySubject, [subject, sort], { after: after && [subject, sort, ...after] }) ?? [];
  let next: Thing | undefined = key && [key[2], key[3]];
  for (const [, , ...thing] of rows.recent.unstored(subject, sort))
    if ((after === undefined || precedes(after, thing)) && (next === undefined || precedes(thing, next))) next = thing;
  return next;
}

/** Returns the first and the last subject with a share in a thing. They are the same if it has only one. */
export const someSharers = (rows: RowReader, sort: Sort, name: string): string[] =>
  [false, true].flatMap((reverse) => rows.first(sharers, [sort, name], { reverse })?.[0][2] ?? []);

/** Yields each subject with a share in a thing once, in order. */
export function* sharersOf(rows: RowReader, sort: Sort, name: string, after = ''): Generator<string, void> {
  const next = (last: string) => rows.first(sharers, [sort, name], { after: [sort, name, last] })?.[0][2];
  for (let one = next(after); one !== undefined; one = next(one)) yield one;
}

interface Accounts {
  charge(account: number, bytes: number): void;
  nextNumber(): number;
}

export class Shares {
  readonly #tables: Tables;
  readonly #accounts: Accounts;
  readonly #follows: () => Follows;
  /** The charges since the last `settle`, by share. */
  #charges = new Map<number, number>();
  /** The last share that this command has looked up. Most rows of a command have the same one. */
  #last: { readonly account: number; readonly share: Share; readonly number: number } | undefined;

  constructor(tables: Tables, accounts: Accounts, follows: () => Follows) {
    this.#tables = tables;
    this.#accounts = accounts;
    this.#follows = follows;
  }

  /** Returns the number of a share, and opens it if necessary. */
  of(account: number, share: Share): number {
    const last = this.#last;
    if (last?.account === account && last.share.every((part, at) => part === share[at])) return last.number;
    const number =
      this.#tables.recent.numberOf(account, share) ??
      this.#tables.get(sharesBySubject, [...share, account]) ??
      this.#open(account, share);
    this.#last = { account, share, number };
    return number;
  }

  /** Pools and aliases are read from the rows alone, so those of a link never lag. */
  #mayLag(subject: string): boolean {
    return this.#follows()(storeRules.recentShares) && !isOfLink(subject);
  }

  /** `sharers` is read from the rows alone too, so a share that belongs there gets its rows at once. */
  #open(account: number, share: Share): number {
    const number = firstShare + this.#accounts.nextNumber();
    const isStored = !this.#mayLag(share[0]) || mayBeShared(share[1]);
    if (isStored) this.#write({ number, account, share, bytes: 0, isStored: false });
    this.#tables.recent.set(number, { number, account, share, bytes: 0, isStored });
    return number;
  }

  #read(number: number): CountedShare | undefined {
    const recent = this.#tables.recent.get(number);
    if (recent !== undefined) return recent;
    const stored = this.#tables.get(shares, [number]);
    if (stored === undefined) return undefined;
    const [account, bytes, ...share] = stored;
    return { number, account, share, bytes, isStored: true };
  }

  /** Takes the number of a share or of an account, as `charge` does. */
  subjectOf(number: number): string | undefined {
    return number < firstShare ? undefined : this.#read(number)?.share[0];
  }

  charge(number: number, bytes: number): void {
    if (number < firstShare) this.#accounts.charge(number, bytes);
    else this.#charges.set(number, (this.#charges.get(number) ?? 0) + bytes);
  }

  /** Counts the charges, passes them on to their accounts, and closes the shares that have become empty. */
  settle(): void {
    if (this.#charges.size === 0) return;
    const changed = new Map<string, Use>();
    for (const [number, charged] of this.#charges) this.#settle(number, charged, changed);
    for (const [subject, use] of changed) {
      if (use[0] > 0 && this.#mayLag(subject)) this.#tables.recent.setUse(subject, use);
      else this.#writeUse(subject, use);
    }
    this.discard();
  }

  /** Writes what lags, if that is much. Call it only in a transaction that stays, or each refusal would repeat it. */
  catchUp(): void {
    const { recent } = this.#tables;
    if (recent.size <= maxLagging) return;
    const lagging = recent.shares;
    // Most shares without rows belong to open work, and will close before they need any.
    const stored = lagging.filter(({ isStored }) => isStored);
    for (const counted of lagging.length - stored.length > maxLagging / 2 ? lagging : stored) this.#write(counted);
    for (const [subject, use] of recent.uses) this.#writeUse(subject, use);
  }

  discard(): void {
    this.#last = undefined;
    // Cheaper than `clear`, which gives a long-lived map its new table in the old generation.
    this.#charges = new Map();
  }

  #settle(number: number, charged: number, changed: Map<string, Use>): void {
    const { recent } = this.#tables;
    // A row was rewritten at the same size. A share that this command has opened is recent, and has no bytes yet.
    if (charged === 0 && recent.get(number)?.bytes !== 0) return;
    const found = this.#read(number);
    if (found === undefined) throw new Error(`A row is charged to share ${number}, which does not exist.`);
    const { account, share, bytes: before, isStored } = found;
    const [subject, sort] = share;
    const now = { number, account, share, bytes: before + charged, isStored };
    if (now.bytes === 0) this.#close(now);
    else if (this.#mayLag(subject)) recent.set(number, now);
    else this.#write(now);
    const opened = Math.sign(now.bytes) - Math.sign(before);
    const more = opened === 0 ? charged : charged + opened * overheadOf(share);
    this.#accounts.charge(account, more);
    const [bytes, openWork, answerBytes] = changed.get(subject) ?? useOf(this.#tables, subject);
    const isWork = sort === 'openRun' || sort === 'openTask';
    changed.set(subject, [
      bytes + more,
      openWork + (isWork ? opened : 0),
      answerBytes + (sort === 'answers' ? more : 0),
    ]);
  }

  #write(counted: CountedShare): void {
    const { number, account, share, bytes, isStored } = counted;
    this.#tables.recent.set(number, undefined);
    this.#tables.set(shares, [number], [account, bytes, ...share]);
    if (!isStored) this.#index(counted, true);
  }

  #close(counted: CountedShare): void {
    this.#tables.recent.set(counted.number, undefined);
    if (!counted.isStored) return;
    this.#tables.set(shares, [counted.number], undefined);
    this.#index(counted, false);
  }

  #index({ number, account, share }: CountedShare, isOpen: boolean): void {
    const [subject, sort, name] = share;
    this.#tables.set(sharesBySubject, [...share, account], isOpen ? number : undefined);
    if (mayBeShared(sort)) this.#tables.set(sharers, [sort, name, subject, number], isOpen || undefined);
  }

  /** A pool outlasts its limits, until it is empty. */
  #writePool(subject: string, use: Use): void {
    const rows = this.#tables;
    const link = linkOf(subject);
    if (link === undefined || (!rows.has(pools, [link]) && pooledIn(rows, subject) === undefined)) return;
    const pool = addUse(addUse(poolOf(rows, link), use), useOf(rows, subject), -1);
    rows.set(pools, [link], pool[0] === 0 ? undefined : pool);
  }

  #writeUse(subject: string, use: Use): void {
    this.#writePool(subject, use);
    this.#tables.recent.setUse(subject, undefined);
    const [before] = storedUseOf(this.#tables, subject);
    const [bytes] = use;
    this.#tables.set(uses, [subject], bytes === 0 ? undefined : use);
    this.#tables.set(subjectsBySize, [before, subject], undefined);
    if (bytes > 0) this.#tables.set(subjectsBySize, [bytes, subject], true);
  }
}
