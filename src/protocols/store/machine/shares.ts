/**
 * Counts what each subject stores, and holds that to its limits.
 *
 * A row that a subject has caused is charged to a *share*: the part of an account that one subject has in one thing. A
 * share exists exactly while something is charged to it. So the shares are also the index of all that a subject has,
 * and no reducer keeps that in step. Only its runs are too many for that: they have one *common share*, without a name,
 * and the journal lists them.
 *
 * Invariant: a subject's `Use` is the sum of its shares.
 */

import { subjectOfLink } from '../../../base/links/links.ts';
import { peerIn, subjectFrom } from '../../../base/links/users.ts';
import { type Answer, refused } from './context.ts';
import type { Follows } from './formats.ts';
import { type RowReader, type Share, type Sort, table } from './rows.ts';
import { storeRules } from './rules.ts';
import type { Tables } from './tables.ts';

/** `answerBytes` are part of `bytes`. */
export type Use = readonly [bytes: number, openWork: number, answerBytes: number];

const shares = table<[number: number], readonly [account: number, bytes: number, ...Share]>('subjects.share');
const sharesBySubject = table<readonly [...Share, account: number], number>('subjects.of');
/** Who has a share in each thing that several may write. */
const sharers = table<[sort: Sort, name: string, subject: string, number: number]>('subjects.in');
const uses = table<[subject: string], Use>('subjects.use');
export const subjectsBySize = table<[bytes: number, subject: string]>('subjects.size');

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

export const useOf = (rows: RowReader, subject: string): Use => rows.get(uses, [subject]) ?? [0, 0, 0];

type Limits = readonly [until: number, storedBytes: number | undefined, openWork: number | undefined, isPooled?: true];
export const limits = table<[subject: string], Limits>('subjects.limit');

/** A peer can name as many users as it likes. So a link with limits has a *pool*: its use together with theirs. */
const pools = table<[link: string], Use>('subjects.pool');

function linkOf(subject: string): string | undefined {
  // Each write of a user comes through here.
  if (!subject.startsWith('link:')) return undefined;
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
  for (let one = firstFrom(after ? behind(after) : 'link:'); one.startsWith('link:'); one = firstFrom(behind(one))) {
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

/** Returns a subject's next thing of a sort. It has a share in the account of each node that has written it. */
export function nextThing(rows: RowReader, subject: string, sort: Sort, after: Thing | undefined): Thing | undefined {
  const [key] = rows.first(sharesBySubject, [subject, sort], { after: after && [subject, sort, ...after] }) ?? [];
  return key && [key[2], key[3]];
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
  /** The charges that are not yet in the rows, by share. */
  readonly #charges = new Map<number, number>();
  /** The last share that this command has looked up. Most rows of a command have the same one. */
  #last: { readonly account: number; readonly share: Share; readonly number: number } | undefined;

  constructor(tables: Tables, accounts: Accounts) {
    this.#tables = tables;
    this.#accounts = accounts;
  }

  /** Returns the number of a share, and opens it if necessary. */
  of(account: number, share: Share): number {
    const last = this.#last;
    if (last?.account === account && last.share.every((part, at) => part === share[at])) return last.number;
    const number = this.#tables.get(sharesBySubject, [...share, account]) ?? this.#open(account, share);
    this.#last = { account, share, number };
    return number;
  }

  #open(account: number, share: Share): number {
    const number = firstShare + this.#accounts.nextNumber();
    this.#tables.set(shares, [number], [account, 0, ...share]);
    this.#index(number, account, share, true);
    return number;
  }

  /** Takes the number of a share or of an account, as `charge` does. */
  subjectOf(number: number): string | undefined {
    return number < firstShare ? undefined : this.#tables.get(shares, [number])?.[2];
  }

  charge(number: number, bytes: number): void {
    if (number < firstShare) this.#accounts.charge(number, bytes);
    else this.#charges.set(number, (this.#charges.get(number) ?? 0) + bytes);
  }

  /** Writes the charges, passes them on to their accounts, and closes the shares that have become empty. */
  settle(): void {
    if (this.#charges.size === 0) return;
    const changed = new Map<string, Use>();
    for (const [number, charged] of this.#charges) this.#settle(number, charged, changed);
    for (const [subject, use] of changed) this.#writeUse(subject, use);
    this.discard();
  }

  discard(): void {
    this.#last = undefined;
    this.#charges.clear();
  }

  #settle(number: number, charged: number, changed: Map<string, Use>): void {
    const found = this.#tables.get(shares, [number]);
    if (found === undefined) throw new Error(`A row is charged to share ${number}, which does not exist.`);
    const [account, before, ...share] = found;
    if (charged === 0 && before > 0) return;
    const [subject, sort] = share;
    const now = before + charged;
    this.#tables.set(shares, [number], now === 0 ? undefined : [account, now, ...share]);
    if (now === 0) this.#index(number, account, share, false);
    const opened = Math.sign(now) - Math.sign(before);
    const more = charged + opened * overheadOf(share);
    this.#accounts.charge(account, more);
    const [bytes, openWork, answerBytes] = changed.get(subject) ?? useOf(this.#tables, subject);
    const isWork = sort === 'openRun' || sort === 'openTask';
    changed.set(subject, [
      bytes + more,
      openWork + (isWork ? opened : 0),
      answerBytes + (sort === 'answers' ? more : 0),
    ]);
  }

  #index(number: number, account: number, share: Share, isOpen: boolean): void {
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
    const [before] = useOf(this.#tables, subject);
    const [bytes] = use;
    this.#tables.set(uses, [subject], bytes === 0 ? undefined : use);
    this.#tables.set(subjectsBySize, [before, subject], undefined);
    if (bytes > 0) this.#tables.set(subjectsBySize, [bytes, subject], true);
  }
}
