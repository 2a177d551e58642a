/** Messages that cannot arrive. A waiting caller gets an error. Any other loss is stored for health to report. */
import type { RowContext } from '../../../protocols/store/declare.ts';
import { accepted, type Bounce, batchSize, type Loss } from './commands.ts';
import { endsOf } from './former-names.ts';
import { type AwaitedKey, awaitedRows, losses, ofGroup, type Parcel, takeParcel } from './rows.ts';

/** Deletes a parcel, and gives its message back to the journal. Returns the parcel if the journal has nobody to tell. */
export function bounce({ rows, forward }: RowContext, id: number, why: Bounce): Parcel | undefined {
  const parcel = takeParcel(rows, id);
  if (parcel === undefined) return undefined;
  const command = { kind: 'journal.bounce', message: parcel.message, ...why };
  return accepted(forward(command, parcel.node)) === true ? undefined : parcel;
}

/** Losses of one kind add up in one row, until an operator dismisses them. */
export function noteLoss({ rows }: RowContext, given: Loss): void {
  const loss = { ...given, to: endsOf(given.to).home };
  const key = [loss.to, loss.kind] as const;
  const before = rows.get(losses, key) ?? { ...loss, count: 0 };
  const since = Math.min(before.since, loss.since);
  const until = Math.max(before.until, loss.until);
  // The cursor of a peer may claim any number.
  const count = Math.min(before.count + loss.count, Number.MAX_SAFE_INTEGER);
  rows.put(losses, key, { ...before, count, since, until }, ofGroup);
}

/** Bounces a batch of the awaited messages after a row for which `isLost` holds. Returns true if none is left. */
export function bounceAwaited(
  context: RowContext,
  after: AwaitedKey,
  why: Bounce,
  isLost: (number: number, date: number) => boolean,
): boolean {
  const [to, lane] = after;
  const later = context.rows.range(awaitedRows, [to, lane], { after }).take(batchSize);
  const lost = later.filter(([[, , number], [, date]]) => isLost(number, date)).toArray();
  for (const [, [id]] of lost) bounce(context, id, { ...why, to });
  return lost.length < batchSize;
}

/** This group lacks the results that the home `to` has sent up to a date. It is also the key of a deadline. */
export interface Gap {
  readonly from: string;
  readonly to: string;
  readonly until: number;
}

/** Fails every waiting call from before the end of a gap, because nobody knows whose results were lost in it. */
export function failCallsBefore(context: RowContext, gap: Gap): void {
  const { from, to, until } = gap;
  const failAll = (lane: AwaitedKey[1]): boolean =>
    bounceAwaited(context, [to, lane, 0], { reason: 'restored', from }, (_, date) => date <= until);
  // A call that is queued in a backup may have left since.
  if (!(failAll('queued') && failAll('calls')))
    context.schedule({ at: context.time, key: JSON.stringify(gap), kind: 'retention' }, ofGroup);
}
