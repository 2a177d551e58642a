/** The sender's side of a channel: appends rows, follows the receiver's cursor, and deletes them in the end. */
import { createHash } from 'node:crypto';
import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import type { RowContext, RowReader } from '../../../protocols/store/declare.ts';
import { batchSize, type ChannelKey, type CommandOf, channelsTopic, keepSentMs } from './commands.ts';
import { beginning, countRefusals, isSameMark, locate, withEpoch } from './history.ts';
import { bounce, bounceAwaited, noteLoss } from './losses.ts';
import { refusalAhead, setAside, takeAside, takeBackRefused } from './refused.ts';
import {
  awaited,
  awaitedRows,
  type Head,
  heads,
  noParcel,
  ofGroup,
  type Parcel,
  type Place,
  parcels,
  payerOf,
  type RowKey,
  sent,
} from './rows.ts';

function save({ rows, nextToken }: RowContext, channel: ChannelKey, head: Omit<Head, 'version'>): Head {
  const saved = { ...head, version: nextToken() };
  rows.put(heads, channel, saved, ofGroup);
  return saved;
}

/** Returns the head of a channel, which it makes if there is none. */
export function open(context: RowContext, channel: ChannelKey): Head {
  const head = context.rows.get(heads, channel);
  if (head !== undefined) return head;
  context.emit(channelsTopic, channel);
  const epochs = withEpoch([], beginning, context.date);
  return save(context, channel, { cursor: beginning, acknowledged: 0, base: beginning, epochs });
}

export function lastPlace(rows: RowReader, channel: ChannelKey, { base }: Head): Place {
  const last = rows.first(sent, channel, { reverse: true });
  if (last === undefined) return base;
  const [[, , number], [, date, digest]] = last;
  return { number, date, digest };
}

function placeAt(rows: RowReader, channel: ChannelKey, { base }: Head, number: number): Place | undefined {
  if (number === base.number) return base;
  const row = rows.get(sent, [...channel, number]);
  return row && { number, date: row[1], digest: row[2] };
}

/** Returns the key, date and digest of the row that a channel gets next, for this content. */
function nextRow(context: RowContext, channel: ChannelKey, content: Value): readonly [RowKey, number, string] {
  const head = open(context, channel);
  const last = lastPlace(context.rows, channel, head);
  const date = Math.floor(context.date);
  const hash = createHash('sha256').update(encodeValue([last.digest, date, content]));
  // A forwarder goes on until nothing waits, so only the first row of a backlog needs an event.
  if (last.number === head.acknowledged) context.emit(channelsTopic, channel);
  return [[...channel, last.number + 1], date, hash.digest('hex').slice(0, 32)];
}

export function append(context: RowContext, to: string, id: number, parcel: Parcel): void {
  const { rows } = context;
  const refusal = refusalAhead(rows, to, id, parcel);
  if (refusal !== undefined) {
    rows.delete(parcels, [id]);
    setAside(context, to, { ...parcel, turn: id }, refusal);
    return;
  }
  const [row, date, digest] = nextRow(context, [to, parcel.lane], parcel.message);
  const payer = payerOf(parcel);
  rows.put(sent, row, [id, date, digest], payer);
  if (parcel.awaited === undefined || rows.get(awaited, [parcel.awaited])?.[0] !== id) return;
  rows.put(awaited, [parcel.awaited], [id, row], payer);
  rows.put(awaitedRows, row, [id, date], payer);
}

/** Appends a row that tells the receiver of lost results. It comes last, so that all kept results arrive first. */
function announceGap(context: RowContext, channel: ChannelKey, until: number): void {
  const [row, date, digest] = nextRow(context, channel, until);
  context.rows.put(sent, row, [noParcel, date, digest, until], ofGroup);
}

/** Ends the epoch of each channel, because the numbers that follow may have been used before the restore. */
export function beginEpochs(context: RowContext): void {
  const { rows, nextToken } = context;
  for (const [channel, head] of rows.range(heads, [])) {
    // The date is still that of the backup, but tokens have jumped, so two restores never begin the same epoch.
    const epochs = withEpoch(head.epochs, lastPlace(rows, channel, head), nextToken());
    save(context, channel, { ...head, epochs });
  }
}

export function acknowledge(context: RowContext, head: Head, command: CommandOf<'acknowledge'>): void {
  const { rows } = context;
  const { channel, from, origin, cursor } = command;
  if (isSameMark(cursor, head.cursor)) {
    save(context, channel, { ...head, origin });
    return;
  }
  const [to, lane] = channel;
  const { base } = head;
  const own = placeAt(rows, channel, head, cursor.number);
  const { shared, isForked } = locate(head, cursor, own);
  if (shared < base.number) {
    // If more calls must be failed, the cursor is not stored yet, so the forwarder repeats this command.
    if (!bounceAwaited(context, [...channel, shared], { reason: 'restored', from }, (number) => number <= base.number))
      return;
    noteLoss(context, { to, kind: 'gap', count: base.number - shared, since: cursor.date, until: base.date });
    if (lane === 'results') announceGap(context, channel, base.date);
  }
  const place = placeAt(rows, channel, head, shared) ?? base;
  if (isForked) {
    const count = Math.max(1, cursor.number - shared);
    noteLoss(context, { to, kind: 'forgotten', count, since: Math.min(place.date, cursor.date), until: cursor.date });
  }
  const epochs = isForked ? withEpoch(head.epochs, place, Math.max(context.date, cursor.epoch + 1)) : head.epochs;
  const seenRefusals = countRefusals(head, cursor);
  save(context, channel, { ...head, origin, cursor, acknowledged: place.number, seenRefusals, epochs });
  // Refused messages stay in their rows if those will be sent again, which keeps their order.
  if (own?.digest === cursor.digest && shared >= cursor.number) takeBackRefused(context, command);
  const kept: Kept = { channel, number: place.number, digest: place.digest };
  context.schedule({ at: context.time + keepSentMs, key: JSON.stringify(kept), kind: 'spare' }, ofGroup);
}

/** The key of the deadline until which the rows up to a place are kept. */
export interface Kept extends Omit<Place, 'date'> {
  readonly channel: ChannelKey;
}

/** Deletes the rows of one acknowledgement, except those that a restored receiver needs again. */
export function trim(context: RowContext, kept: Kept): void {
  const { rows, time } = context;
  const { channel, number, digest } = kept;
  const head = rows.get(heads, channel);
  // The channel may have been abandoned, and have begun anew.
  if (head === undefined || placeAt(rows, channel, head, number)?.digest !== digest) return;
  const until = Math.min(number, head.acknowledged);
  const base = deleteRows(context, channel, head, until);
  // The version stays, because this changes nothing that a forwarder has read.
  rows.put(heads, channel, { ...head, base }, ofGroup);
  if (base.number < until) context.schedule({ at: time, key: JSON.stringify(kept), kind: 'retention' }, ofGroup);
}

/** Deletes a batch of the oldest rows, at most up to a number, and returns the new base. */
function deleteRows({ rows }: RowContext, channel: ChannelKey, head: Head, until: number): Place {
  let { base } = head;
  for (const [row, [id, date, digest]] of rows.range(sent, channel).take(Math.min(batchSize, until - base.number))) {
    rows.delete(sent, row);
    if (!rows.has(awaitedRows, row)) rows.delete(parcels, [id]);
    base = { number: row[2], date, digest };
  }
  return base;
}

/** Gives up the first waiting message. Its row stays empty, so that the digests of later rows still hold. */
export function skip(context: RowContext, { channel, version, from, receiver }: CommandOf<'skip'>): boolean {
  const { rows } = context;
  const head = rows.get(heads, channel);
  if (head?.version !== version) return false;
  const [id = noParcel] = rows.get(sent, [...channel, head.acknowledged + 1]) ?? [];
  if (rows.get(parcels, [id])?.receiver !== receiver) return false;
  bounce(context, id, { reason: 'discarded', from, to: channel[0] });
  return true;
}

/** Appends a batch of the messages that were set aside. Returns false if there were none. */
export function appendRefused(context: RowContext, [to, lane]: ChannelKey): boolean {
  const ids = lane === 'calls' ? takeAside(context.rows, to) : [];
  for (const id of ids) {
    const parcel = context.rows.get(parcels, [id]);
    if (parcel !== undefined) append(context, to, id, parcel);
  }
  return ids.length > 0;
}

/** The calls that the former receiver has taken fail. What it has not acknowledged goes to its successor. */
export function replace(context: RowContext, head: Head, { channel, from, origin }: CommandOf<'replace'>): void {
  const { acknowledged: start } = head;
  if (!bounceAwaited(context, [...channel, 0], { reason: 'replaced', from }, (number) => number <= start)) return;
  const base = deleteRows(context, channel, head, start);
  save(context, channel, { ...head, base, ...(base.number === start && { origin, cursor: beginning, start }) });
}

export function abandon(context: RowContext, head: Head, { channel, from }: CommandOf<'abandon'>): void {
  const { rows } = context;
  const [to] = channel;
  const why = { reason: 'forgotten', from, to } as const;
  if (appendRefused(context, channel) || !bounceAwaited(context, [...channel, 0], why, () => true)) return;
  const until = Math.min(head.base.number + batchSize, lastPlace(rows, channel, head).number);
  for (const [[, , number], [id, date]] of rows.range(sent, channel, { after: [...channel, head.acknowledged] })) {
    if (number > until) break;
    const receiver = bounce(context, id, why)?.receiver;
    if (receiver !== undefined)
      noteLoss(context, { to, kind: 'undelivered', count: 1, since: date, until: date, receiver });
  }
  const base = deleteRows(context, channel, head, until);
  if (rows.first(sent, channel) === undefined) rows.delete(heads, channel);
  else save(context, channel, { ...head, base, acknowledged: Math.max(head.acknowledged, until) });
}
