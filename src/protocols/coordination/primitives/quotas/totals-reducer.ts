/**
 * Totals: a budget per hour, day or month of the agreed date. Amounts are reserved first, and spent later. Periods follow
 * UTC, unless the report that begins one names its bounds. So validators need no data on time zones.
 *
 * Intuition: each node reports what it has spent since its last report, and what its running calls have reserved.
 * It is granted more while the sum over all nodes stays within the total. A node's reservations end when it restarts,
 * or when it has not reported for a minute.
 *
 * Invariants:
 * - A report counts once, however often it arrives.
 * - Nothing is granted beyond the total. Only calls that cost more than they reserved, and amounts that nodes reserved
 *   without a grant, can exceed it.
 * - Only reservations carry over into the next period.
 * - A total with nothing spent is removed a minute after its last report.
 */

import * as v from 'valibot';
import { byKey } from '../../../../base/collections/sorted.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Reducer } from '../../../store/declare.ts';
import {
  type Answer,
  type CommandContext,
  type Context,
  done,
  knownNode,
  name as limit,
  Room,
  row,
  since,
  timeOfDate,
  whole,
} from '../../../store/declare.ts';
import { refused, tooMany } from './refusals.ts';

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

/** The most amounts that one report can request. */
export const maxWants = 256;
/**
 * All budgets (`total`) together. One node may use half, which is about 5,000 budgets and keys. Each counts until its
 * period ends. More is refused with `LIMIT_EXCEEDED`.
 * @limit Settings
 */
const maxStateBytes = 4 << 20;

const amount = v.pipe(v.number(), v.minValue(0), v.maxValue(maxTotal));

const report = v.strictObject({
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
});

export type TotalsCommand = v.InferOutput<typeof report>;

interface Share {
  readonly epoch: number;
  readonly number: number;
  readonly reserved: number;
  /** Part of `reserved`: what the last report was granted. */
  readonly granted: number;
  readonly until: number;
}

interface Total {
  /** The node that reported first, and is charged for the total's name. */
  readonly by: NodeId;
  spent: number;
  endsAt: number;
  /** In the order of their last reports. */
  readonly shares: Map<NodeId, Share>;
}

const [node, figure] = [knownNode, v.number()];
const share = row({ node, epoch: figure, number: figure, reserved: figure, granted: figure, until: figure });
const snapshotSchema = v.optional(
  v.array(v.strictTuple([v.string(), knownNode, v.number(), v.number(), v.array(share.schema)])),
  [],
);

export class TotalsReducer implements Reducer<TotalsCommand> {
  readonly name = 'totals';
  readonly maxStateBytes = maxStateBytes;
  readonly commands = report;
  readonly queries = v.never();
  readonly countsBytes = true;
  readonly #totals = new Map<string, Total>();
  readonly #room = new Room();

  /** Answers `[granted, spent, reserved, endsAt]`. The last three apply to all nodes together. */
  apply(command: TotalsCommand, context: CommandContext): Answer {
    const { time, date, setBack, client, maxBytes } = context;
    const key = `${command.per} ${command.limit}`;
    const known = this.#totals.get(key);
    // A period that began under a clock that was ahead ends with the present one. What was spent still counts.
    const mayBeAhead = setBack !== undefined && date < setBack[0];
    const endsAt = known !== undefined && known.endsAt > date && !mayBeAhead ? known.endsAt : endOf(command, date);
    if (endsAt === undefined) return refused('INVALID_ARGUMENT', { reason: 'other-period', time: date });
    const more = (known === undefined ? bytesOf(key) : 0) + (known?.shares.has(client) === true ? 0 : shareBytes);
    if (more > 0 && !this.#room.admits(client, more, maxBytes)) {
      return tooMany('total-bytes', maxBytes);
    }
    this.#room.charge(client, more);
    const total = known ?? { by: client, spent: 0, endsAt: 0, shares: new Map<NodeId, Share>() };
    this.#totals.set(key, total);
    if (total.endsAt <= date) total.spent = 0;
    total.endsAt = endsAt;
    for (const [node, share] of total.shares) {
      // Keep the report number, because the same report may arrive again.
      if (share.until <= time) total.shares.set(node, { ...share, reserved: 0, granted: 0 });
    }
    const share = reported(total, command, client, time);
    context.schedule(key, Math.max(total.spent === 0 ? 0 : timeOfDate(endsAt, context), time + reservedMs));
    return done([share.granted, total.spent, reservedOf(total), total.endsAt]);
  }

  query(): Answer {
    return refused('INVALID_ARGUMENT');
  }

  expire(key: string, context: Context): void {
    const total = this.#totals.get(key);
    if (total === undefined) return;
    if (total.spent > 0 && total.endsAt > context.date) {
      context.schedule(key, timeOfDate(total.endsAt, context));
      return;
    }
    this.#totals.delete(key);
    this.#room.charge(total.by, -bytesOf(key));
    for (const node of total.shares.keys()) this.#room.charge(node, -shareBytes);
  }

  snapshot(): Value {
    if (this.#totals.size === 0) return undefined;
    const sorted = [...this.#totals].sort(byKey);
    return sorted.map(([key, { by, spent, endsAt, shares }]) => {
      const known = [...shares].map(([node, reported]) => share.pack({ node, ...reported }));
      return [key, by, spent, endsAt, known];
    });
  }

  restore(snapshot: Value): void {
    this.#totals.clear();
    this.#room.clear();
    for (const [key, by, spent, endsAt, known] of v.parse(snapshotSchema, snapshot)) {
      const shares = known.map(({ node, ...reported }): [NodeId, Share] => [node, reported]);
      this.#totals.set(key, { by, spent, endsAt, shares: new Map(shares) });
      this.#room.charge(by, bytesOf(key));
      for (const [node] of shares) this.#room.charge(node, shareBytes);
    }
  }
}

/** Upper bounds on the snapshot size of a total with its deadline, and of each node's share. */
const bytesOf = (key: string): number => 192 + 2 * Buffer.byteLength(key);
const shareBytes = 128;

/** Applies a report, and grants what the remaining budget allows. A duplicate or older report changes nothing. */
function reported(total: Total, command: TotalsCommand, node: NodeId, time: number): Share {
  const { epoch, number, spent, reserved, wants } = command;
  const before = total.shares.get(node);
  if (before !== undefined && (before.epoch > epoch || (before.epoch === epoch && before.number >= number))) {
    return before.epoch === epoch && before.number === number ? before : { ...before, granted: 0 };
  }
  total.spent += spent;
  total.shares.delete(node);
  const free = command.total - total.spent - reservedOf(total) - reserved;
  let granted = 0;
  for (const want of wants) {
    if (granted + want > free) break;
    granted += want;
  }
  const share = { epoch, number, reserved: reserved + granted, granted, until: time + reservedMs };
  total.shares.set(node, share);
  return share;
}

const reservedOf = ({ shares }: Total): number => [...shares.values()].reduce((sum, { reserved }) => sum + reserved, 0);

/** Returns the end of the period that contains `time`, or undefined if the report names another. */
function endOf({ per, span }: TotalsCommand, time: number): number | undefined {
  if (span !== undefined) {
    const [startsAt, endsAt] = span;
    return startsAt <= time && time < endsAt && endsAt - startsAt <= longestMs[per] ? endsAt : undefined;
  }
  const date = new Date(time);
  if (per === 'month') return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1);
  const length = per === 'day' ? 24 * hourMs : hourMs;
  return (Math.floor(time / length) + 1) * length;
}
