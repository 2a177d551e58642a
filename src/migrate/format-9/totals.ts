/** Totals up to format 9: part of the snapshot, with a limit of their own. They keep every node that has reported. */
import * as v from 'valibot';
import { byKey } from '../../base/collections/sorted.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import { countRow } from '../../protocols/coordination/primitives/quotas/charges.ts';
import { refused, tooMany } from '../../protocols/coordination/primitives/quotas/refusals.ts';
import { admitReport } from '../../protocols/coordination/primitives/quotas/report-floors.ts';
import {
  advance,
  answerOf,
  applyReport,
  hasSpending,
  keyOf,
  otherPeriod,
  periodEndOf,
  reportCommand,
  reservedMs,
  type Share,
  type Total,
  type TotalsCommand,
} from '../../protocols/coordination/primitives/quotas/totals.ts';
import { retainTotal } from '../../protocols/coordination/primitives/quotas/totals-reducer.ts';
import {
  type Answer,
  type CommandContext,
  type Context,
  knownNode,
  type Reducer,
  Room,
  row,
  timeOfDate,
} from '../../protocols/store/declare.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';

const maxStateBytes = 4 << 20;

interface ChargedTotal extends Total {
  /** The node that reported first, and is charged for the total's name. */
  readonly by: NodeId;
}

const [node, figure] = [knownNode, v.number()];
const share = row({ node, epoch: figure, number: figure, reserved: figure, granted: figure, until: figure });
const snapshotSchema = v.optional(
  v.array(v.strictTuple([v.string(), knownNode, v.number(), v.number(), v.array(share.schema)])),
  [],
);

export class MemoryTotals implements Reducer<TotalsCommand> {
  readonly name = 'totals';
  readonly maxStateBytes = maxStateBytes;
  readonly commands = reportCommand;
  readonly queries = v.never();
  readonly countsBytes = true;
  readonly #totals = new Map<string, ChargedTotal>();
  readonly #room = new Room();

  apply(command: TotalsCommand, context: CommandContext): Answer {
    const { time, date, client, maxBytes } = context;
    const key = keyOf(command);
    const known = this.#totals.get(key);
    const endsAt = periodEndOf(known, command, context);
    if (endsAt === undefined) return otherPeriod(date);
    const more = (known === undefined ? bytesOf(key) : 0) + (known?.shares.has(client) === true ? 0 : shareBytes);
    if (more > 0 && !this.#room.admits(client, more, maxBytes)) {
      return tooMany('total-bytes', maxBytes);
    }
    this.#room.charge(client, more);
    const total = known ?? { by: client, spent: 0, endsAt: 0, shares: new Map<NodeId, Share>() };
    this.#totals.set(key, total);
    advance(total, endsAt, command, context);
    const { granted } = applyReport(total, command, client, time);
    context.schedule(key, Math.max(total.spent === 0 ? 0 : timeOfDate(endsAt, context), time + reservedMs));
    return answerOf(total, granted, time);
  }

  query(): Answer {
    return refused('INVALID_ARGUMENT');
  }

  expire(key: string, context: Context): void {
    const total = this.#totals.get(key);
    if (total === undefined) return;
    if (hasSpending(total, context.date)) {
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
    for (const [key, total] of totalsIn(snapshot)) {
      this.#totals.set(key, total);
      this.#room.charge(total.by, bytesOf(key));
      for (const node of total.shares.keys()) this.#room.charge(node, shareBytes);
    }
  }
}

/** Upper bounds on the snapshot size of a total with its deadline, and of each node's share. */
const bytesOf = (key: string): number => 192 + 2 * Buffer.byteLength(key);
const shareBytes = 128;

function totalsIn(snapshot: Value): [string, ChargedTotal][] {
  return v.parse(snapshotSchema, snapshot).map(([key, by, spent, endsAt, known]) => {
    const shares = known.map(({ node, ...reported }): [NodeId, Share] => [node, reported]);
    return [key, { by, spent, endsAt, shares: new Map(shares) }];
  });
}

export const convertTotals: Converter = (snapshot, _deadlines, context) => {
  for (const [key, total] of totalsIn(snapshot)) {
    for (const [node, { epoch, number }] of total.shares) admitReport([node, epoch], number, context);
    countRow(context.rows, 'totals', key, 1);
    retainTotal(key, total, context);
  }
};
