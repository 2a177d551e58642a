/**
 * The rules of totals: a budget per hour, day or month of the agreed date. Amounts are reserved first, and spent later.
 * Periods follow UTC, unless the report that begins one names its bounds. So validators need no data on time zones.
 *
 * Intuition: each node reports what it has spent since its last report, and what its running calls have reserved.
 * It is granted more while the sum over all nodes stays within the total. A node's reservations end when it restarts,
 * or when it has not reported for a minute. Those of a strict total then *lapse* instead: the calls may have run, so
 * they count as spent in that period, until the same process reports again.
 *
 * Invariants:
 * - A report counts once, however often it arrives.
 * - Nothing is granted beyond the total. Only calls that cost more than they reserved, and amounts that nodes reserved
 *   without a grant, can exceed it.
 * - Only reservations that have not lapsed carry over into the next period.
 * - A total with nothing spent or lapsed is removed a minute after its last report.
 */

import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, type Dates, done, name as limit, since, whole } from '../../../store/declare.ts';
import { refused } from './refusals.ts';

export const periods = ['hour', 'day', 'month'] as const;
export type Period = (typeof periods)[number];

/** The start and the end of a period, in milliseconds since 1970. */
export type Span = readonly [startsAt: number, endsAt: number];
/** Returns the period that contains a time. */
export type Calendar = (time: number) => Span;

const hourMs = 60 * 60_000;
/** No period is longer in any time zone. */
export const longestMs: Readonly<Record<Period, number>> = {
  hour: 2 * hourMs,
  day: 48 * hourMs,
  month: 33 * 24 * hourMs,
};

/** Highest total. */
export const maxTotal = 1e12;
/** A node's reservations end this long after its last report, in milliseconds of agreed time. */
export const reservedMs = 60_000;

/** The most nodes whose lapsed reservations a total tells apart. Those of the others are spent for good. */
export const maxLapsed = 64;

/** The most amounts that one report can request. */
export const maxWants = 256;

const amount = v.pipe(v.number(), v.minValue(0), v.maxValue(maxTotal));

export const reportCommand = v.strictObject({
  kind: v.literal('totals.report'),
  limit,
  per: v.picklist(periods),
  total: amount,
  /** `epoch` increases with each start of the node, and `number` with each of its reports. */
  epoch: whole(),
  number: whole(1),
  /** Since the last report. */
  spent: amount,
  reserved: amount,
  /** Further amounts to reserve. Each is granted in full or not at all, strictly in order. */
  wants: v.pipe(v.array(amount), v.maxLength(maxWants)),
  span: since(6, v.optional(v.strictTuple([whole(), whole()]))),
  strict: since(11, v.optional(v.literal(true))),
});

export type TotalsCommand = v.InferOutput<typeof reportCommand>;

/** The last report of one node. */
export interface Share {
  readonly epoch: number;
  readonly number: number;
  readonly reserved: number;
  /** Part of `reserved`: what the last report was granted. */
  readonly granted: number;
  readonly until: number;
  readonly isStrict?: boolean;
}

export interface Total {
  spent: number;
  endsAt: number;
  /** In the order of their last reports. */
  readonly shares: Map<NodeId, Share>;
}

export const keyOf = ({ per, limit }: TotalsCommand): string => `${per} ${limit}`;
export const periodOf = (key: string): Period => key.slice(0, key.indexOf(' ')) as Period;

/** Returns the end of the period in which a report counts, or undefined if the report names another. */
export function periodEndOf(
  known: Total | undefined,
  command: TotalsCommand,
  { date, setBack }: Dates,
): number | undefined {
  // A period that began under a clock that was ahead ends with the present one. What was spent still counts.
  const mayBeAhead = setBack !== undefined && date < setBack[0];
  return known !== undefined && known.endsAt > date && !mayBeAhead ? known.endsAt : spanOf(command, date)?.[1];
}

export const otherPeriod = (date: number): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'other-period', time: date });

type Now = { readonly time: number; readonly date: number };

/** Moves a total to the period that ends at `endsAt`, and releases the reservations that no longer count. */
export function advance(total: Total, endsAt: number, command: TotalsCommand, now: Now): void {
  const isOver = total.endsAt <= now.date;
  const startsAt = isOver ? Math.max(total.endsAt, spanOf(command, now.date)?.[0] ?? 0) : Number.NEGATIVE_INFINITY;
  if (isOver) total.spent = 0;
  total.endsAt = endsAt;
  for (const [node, share] of total.shares) {
    if (share.until > now.time) continue;
    const counts = share.isStrict && lapseDateOf(share, now) > startsAt;
    // Keep the report number, because the same report may arrive again.
    total.shares.set(node, { ...share, reserved: counts ? share.reserved : 0, granted: 0 });
  }
}

const lapseDateOf = ({ until }: Share, { time, date }: Now): number => until + (date - time);

/** Returns true if an expired share may still count, in the total's period or in the one to which it carried over. */
export function mayCount(share: Share, { endsAt }: Total, per: Period, now: Now): boolean {
  if (!share.isStrict || share.reserved === 0) return false;
  return now.date < (lapseDateOf(share, now) > endsAt ? endsAt + longestMs[per] : endsAt);
}

/** Counts the oldest lapsed reservations beyond `maxLapsed` as spent, and returns their shares, which it removes. */
export function spendOldestLapsed(total: Total, time: number): [NodeId, Share][] {
  const oldest = lapsedIn(total, time).slice(0, -maxLapsed);
  for (const [node, { reserved }] of oldest) {
    total.spent += reserved;
    total.shares.delete(node);
  }
  return oldest;
}

const lapsedIn = ({ shares }: Total, time: number): [NodeId, Share][] =>
  [...shares].filter(([, { until, reserved }]) => until <= time && reserved > 0);

/** Returns true if something was spent in a period that has not ended. */
export const hasSpending = ({ spent, endsAt }: Total, date: number): boolean => spent > 0 && endsAt > date;

/** Answers `[granted, spent, reserved, endsAt]`, and how much of `reserved` has lapsed, if any. */
export function answerOf(total: Total, granted: number, time: number): Answer {
  const lapsed = lapsedIn(total, time).reduce((sum, [, { reserved }]) => sum + reserved, 0);
  return done([granted, total.spent, reservedOf(total), total.endsAt, ...(lapsed > 0 ? [lapsed] : [])]);
}

/** Applies a report, and grants what the remaining budget allows. A duplicate or older report changes nothing. */
export function applyReport(total: Total, command: TotalsCommand, node: NodeId, time: number): Share {
  const { epoch, number, spent, reserved, wants } = command;
  const before = total.shares.get(node);
  if (before !== undefined && (before.epoch > epoch || (before.epoch === epoch && before.number >= number))) {
    return before.epoch === epoch && before.number === number ? before : { ...before, granted: 0 };
  }
  // The node's earlier process will never say what its calls have cost.
  if (before?.isStrict && before.epoch < epoch) total.spent += before.reserved;
  total.spent += spent;
  total.shares.delete(node);
  const free = command.total - total.spent - reservedOf(total) - reserved;
  let granted = 0;
  for (const want of wants) {
    if (granted + want > free) break;
    granted += want;
  }
  const share = {
    epoch,
    number,
    reserved: reserved + granted,
    granted,
    until: time + reservedMs,
    isStrict: command.strict === true,
  };
  total.shares.set(node, share);
  return share;
}

const reservedOf = ({ shares }: Total): number => [...shares.values()].reduce((sum, { reserved }) => sum + reserved, 0);

/** Returns the period that contains `time`, or undefined if the report names another. */
function spanOf({ per, span }: TotalsCommand, time: number): Span | undefined {
  if (span !== undefined) {
    const [startsAt, endsAt] = span;
    return startsAt <= time && time < endsAt && endsAt - startsAt <= longestMs[per] ? span : undefined;
  }
  const date = new Date(time);
  const [year, month] = [date.getUTCFullYear(), date.getUTCMonth()];
  if (per === 'month') return [Date.UTC(year, month), Date.UTC(year, month + 1)];
  const length = per === 'day' ? 24 * hourMs : hourMs;
  const startsAt = Math.floor(time / length) * length;
  return [startsAt, startsAt + length];
}
