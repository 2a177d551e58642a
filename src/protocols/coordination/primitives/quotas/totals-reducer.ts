/**
 * Keeps each total in one row, with one deadline. The rules are in `totals.ts`.
 *
 * A row names only the nodes that have reported in the last minute or two, and those whose reservations have lapsed.
 * It lasts until its period ends. No answer depends on when a row is deleted, so the deadlines are retentions: a
 * million that are due at once delay no lease, and a correction of the date need not visit them.
 */

import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import {
  type Answer,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  table,
  timeOfDate,
} from '../../../store/declare.ts';
import { countRow, payerOf, quotaClassOfName } from './charges.ts';
import { refused } from './refusals.ts';
import { admitReport, endFloors, expireFloor, raiseFloor } from './report-floors.ts';
import {
  advance,
  answerOf,
  applyReport,
  hasSpending,
  keyOf,
  longestMs,
  mayCount,
  otherPeriod,
  periodEndOf,
  periodOf,
  reportCommand,
  reservedMs,
  type Share,
  spendOldestLapsed,
  type Total,
  type TotalsCommand,
} from './totals.ts';

type StoredShare = readonly [
  node: NodeId,
  epoch: number,
  number: number,
  reserved: number,
  granted: number,
  until: number,
  isStrict?: true,
];

const totals = table<[key: string], readonly [spent: number, endsAt: number, dueAt: number, shares: StoredShare[]]>(
  'totals.total',
);

export class TotalsReducer implements RowReducer<TotalsCommand> {
  readonly name = 'totals';
  readonly commands = reportCommand;
  readonly queries = v.never();

  quotaClassOf({ limit, spent, reserved }: TotalsCommand): QuotaClass {
    return spent + reserved > 0 ? 'open' : quotaClassOfName(limit);
  }

  apply(command: TotalsCommand, context: RowCommandContext): Answer {
    const { rows, time, date, client } = context;
    const key = keyOf(command);
    const known = read(key, rows);
    const endsAt = periodEndOf(known, command, context);
    if (endsAt === undefined) return otherPeriod(date);
    const total = known ?? { spent: 0, endsAt, shares: new Map<NodeId, Share>() };
    advance(total, endsAt, command, context);
    const before = total.shares.get(client);
    // A strict share knows the number of its last report, so the floor cannot void the report that settles it.
    const isOwner = before?.isStrict && before.epoch === command.epoch;
    if (!admitReport([client, command.epoch], command.number, context) && !isOwner) return answerOf(total, 0, time);
    if (known !== undefined || countRow(rows, 'totals', key, 1)) context.waiveQuota();

    if (before !== undefined && before.epoch < command.epoch)
      raiseFloor([client, before.epoch], before.number, context);
    const { granted } = applyReport(total, command, client, time);
    for (const [node, { epoch, number }] of spendOldestLapsed(total, time)) raiseFloor([node, epoch], number, context);

    // An earlier deadline stays, so a busy total writes only its row.
    const dueAt = Math.min(known?.dueAt ?? Infinity, time + reservedMs);
    if (dueAt !== known?.dueAt) {
      if (known !== undefined) context.unschedule(deadlineOf(key, known.dueAt));
      context.schedule(deadlineOf(key, dueAt), payerOf(key));
    }
    write(key, total, dueAt, context);
    return answerOf(total, granted, time);
  }

  query(): Answer {
    return refused('INVALID_ARGUMENT');
  }

  expire(deadline: RowDeadline, context: RowContext): void {
    const key = String(deadline.key);
    if (expireFloor(key, context)) return;
    const total = read(key, context.rows);
    if (total !== undefined) retainTotal(key, total, context);
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    endFloors(node, epoch, context);
  }

  isBlank(rows: RowReader): boolean {
    return rows.first(totals, []) === undefined;
  }
}

/** Stores what still matters of a total that has no deadline, and gives it one. Deletes the total if nothing does. */
export function retainTotal(key: string, total: Total, context: RowContext): void {
  const { shares } = total;
  const per = periodOf(key);
  for (const [node, share] of shares) {
    if (share.until > context.time || mayCount(share, total, per, context)) continue;
    raiseFloor([node, share.epoch], share.number, context);
    shares.delete(node);
  }
  if (shares.size === 0 && !hasSpending(total, context.date)) {
    context.rows.delete(totals, [key]);
    countRow(context.rows, 'totals', key, -1);
    return;
  }
  const until = [...shares.values()].at(-1)?.until ?? 0;
  const endsAt = total.endsAt > context.date ? total.endsAt : total.endsAt + longestMs[per];
  const dueAt = until > context.time ? until : timeOfDate(endsAt, context);
  context.schedule(deadlineOf(key, dueAt), payerOf(key));
  write(key, total, dueAt, context);
}

const deadlineOf = (key: string, at: number): RowDeadline => ({ at, key, kind: 'retention' });

function read(key: string, rows: RowReader): (Total & { readonly dueAt: number }) | undefined {
  const found = rows.get(totals, [key]);
  if (found === undefined) return undefined;
  const [spent, endsAt, dueAt, stored] = found;
  const shares = new Map<NodeId, Share>();
  for (const [node, epoch, number, reserved, granted, until, isStrict = false] of stored) {
    shares.set(node, { epoch, number, reserved, granted, until, isStrict });
  }
  return { spent, endsAt, dueAt, shares };
}

function write(key: string, { spent, endsAt, shares }: Total, dueAt: number, { rows }: RowContext): void {
  const stored: StoredShare[] = [];
  for (const [node, { epoch, number, reserved, granted, until, isStrict }] of shares) {
    const share = [node, epoch, number, reserved, granted, until] as const;
    stored.push(isStrict ? [...share, true] : share);
  }
  rows.put(totals, [key], [spent, endsAt, dueAt, stored], payerOf(key));
}
