/** What the quota admits, and its use by day. All shares are fractions of it, and the same at every replica. */
import * as v from 'valibot';
import { maxFaulty, quorum } from '../../pbft/group.ts';
import type { Fill, QuotaClass } from './row-reducer.ts';
import type { DayOfUsage, Totals, UsageHistory } from './row-store.ts';
import { whole } from './shapes.ts';

/** The quota until a validator declares one. */
export const firstQuotaBytes = 4 * 1024 * 1024 * 1024;
export const leastQuotaBytes = 1024 * 1024;
/**
 * The storage quota (`coordination.quotaBytes`). Only the quota limits the number of tasks, runs, map entries and saved
 * states.
 * @limit Storage
 */
export const mostQuotaBytes = 1024 * 1024 * 1024 * 1024 * 1024;
/** Above this share, default retentions end early. */
export const spareShare = 0.75;
/** Above this share, health warns. */
export const warningShare = 0.8;
/** Above this share, runs with an idempotency key are deleted early too, except for that key. Only the application can free what remains above it. */
export const keysShare = 0.85;
/** Above this share, budgets and strict rates take no new keys. */
const rateKeysShare = 0.88;
/** Above this share, only nodes within their fair share add new work. */
export const commonShare = 0.9;
/** Work that has already begun may fill the store up to this share. */
export const reserveShare = 1.5;

export const isCrowded = ({ bytes, quota }: Fill): boolean => bytes > quota * spareShare;

/** One share is left for a node that has stored nothing yet. */
const fairShare = ({ quota, nodes }: Pick<Totals, 'quota' | 'nodes'>): number => Math.floor(quota / (nodes + 1));

/** Returns how many bytes may be in use after a command of a node that is then charged for `ofNode()` bytes. */
export function limitFor(need: QuotaClass, totals: Totals, ofNode: () => number): number {
  if (need === 'end') return Number.POSITIVE_INFINITY;
  if (need === 'open') return Math.floor(totals.quota * reserveShare);
  if (need === 'rateKey') return Math.floor(totals.quota * rateKeysShare);
  const common = Math.floor(totals.quota * commonShare);
  return totals.bytes > common && ofNode() <= fairShare(totals) ? totals.quota : common;
}

export interface Declared {
  readonly bytes: number;
  /** True if the quota follows from the validator's room, and false if an operator chose it. */
  readonly isMeasured: boolean;
}

/**
 * Returns the most that a quorum of the `n` validators can hold, so one full disk stops only its own validator. A chosen
 * quota binds all, but as many are left out as could come from malicious validators. `declared` is not empty.
 *
 * `f` is the word of one validator. Whatever it says, the malicious ones are left out.
 */
export function quotaAmong(declared: readonly Declared[], n: number, f: number): number {
  const nth = (index: number, all: number[]): number => all.sort((a, b) => a - b)[index] as number;
  const needless = Math.min(n - quorum(n, Math.min(f, maxFaulty(n))), declared.length - 1);
  const ofQuorum = nth(
    needless,
    declared.map(({ bytes }) => bytes),
  );
  const chosen = declared.map(({ bytes, isMeasured }) => (isMeasured ? Number.POSITIVE_INFINITY : bytes));
  return Math.min(ofQuorum, nth(maxFaulty(declared.length), chosen));
}

const dayMs = 86_400_000;
/** Three weeks of changes from one day to the next. */
const historyDays = 22;

const dayOfUsage = v.strictTuple([whole(), whole(), v.number()]);
export const historySchema = v.object({ day: v.number(), today: dayOfUsage, past: v.array(dayOfUsage) });

/** Returns the history at `date`, given that the usage has been `bytes` since it was last noted. */
export function withUsage(history: UsageHistory | undefined, date: number, bytes: number, quota: number): UsageHistory {
  const day = Math.floor(date / dayMs);
  const still: DayOfUsage = [bytes, bytes, quota];
  if (history === undefined || Math.abs(day - history.day) > historyDays) return { day, today: still, past: [] };
  const [low, high, firstQuota] = history.today;
  const today: DayOfUsage = [Math.min(low, bytes), Math.max(high, bytes), firstQuota];
  // A date that was set back only makes this day longer.
  if (day <= history.day) return { day, today, past: history.past };
  const idle = Array.from({ length: day - history.day - 1 }, () => still);
  return { day, today: still, past: [...history.past, today, ...idle].slice(-historyDays) };
}
