/**
 * The receiver across a link may refuse single messages. Its cursor passes them, and names them until the sender has
 * seen that. A caller then gets the error. A one-way message is *set aside* at its sender, which tries it again later.
 */
import type { RowContext, RowReader, Rows } from '../../protocols/store/declare.ts';
import { batchSize, type ChannelState, type CommandOf } from './commands.ts';
import { bounce, noteLoss } from './losses.ts';
import { aside, asideCounts, noParcel, ofGroup, payerOf, putParcel, sent, unitOfReceiver } from './rows.ts';

/** The rows stay without their messages, so a restored receiver does not get those twice. */
export function takeBackRefused(context: RowContext, { channel, from, cursor }: CommandOf<'acknowledge'>): void {
  const { rows } = context;
  const [to, lane] = channel;
  for (const [number, reason] of cursor.refused ?? []) {
    const [id = noParcel, date = 0] = rows.get(sent, [...channel, number]) ?? [];
    const parcel = bounce(context, id, { reason, from, to });
    if (parcel === undefined) continue;
    const { receiver, turn = id } = parcel;
    if (lane === 'calls') {
      const kept = putParcel(context, { ...parcel, turn });
      rows.put(aside, [to, unitOfReceiver(receiver), turn], [kept, reason], payerOf(parcel));
      countAside(rows, to, 1);
    } else noteLoss(context, { to, kind: 'undelivered', count: 1, since: date, until: date, receiver });
  }
}

/** Removes a batch of the parcels that are set aside, and returns their ids. Those of one unit are in order. */
export function takeAside(rows: Rows, to: string, unit?: string): number[] {
  const all = rows.range(aside, unit === undefined ? [to] : [to, unit]);
  const taken = all.take(batchSize).toArray();
  for (const [key] of taken) rows.delete(aside, key);
  countAside(rows, to, -taken.length);
  return taken.map(([, [id]]) => id);
}

export function summaryOfAside(rows: RowReader, to: string): ChannelState['refused'] {
  const count = rows.get(asideCounts, [to]);
  const first = count && rows.first(aside, [to]);
  if (!first) return undefined;
  const [[, receiver], [, reason]] = first;
  return { count, receiver, reason };
}

function countAside(rows: Rows, to: string, more: number): void {
  const count = (rows.get(asideCounts, [to]) ?? 0) + more;
  if (count === 0) rows.delete(asideCounts, [to]);
  else rows.put(asideCounts, [to], count, ofGroup);
}
