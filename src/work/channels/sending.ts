/** The sender's side of a channel: appends rows, follows the receiver's cursor, and gives back what cannot arrive. */
import { createHash } from 'node:crypto';
import { encodeValue } from '../../base/encoding/codec.ts';
import type { RowContext, RowReader } from '../../protocols/store/declare.ts';
import {
  accepted,
  type Bounce,
  batchSize,
  type ChannelKey,
  type CommandOf,
  channelsTopic,
  keepSentMs,
  type Loss,
} from './commands.ts';
import { beginning, isSameMark, locate, withEpoch } from './history.ts';
import {
  awaited,
  awaitedRows,
  type Head,
  heads,
  type Letter,
  letters,
  losses,
  ofGroup,
  type Place,
  payerOf,
  type RowKey,
  sent,
  takeLetter,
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

export function placeAt(rows: RowReader, channel: ChannelKey, { base }: Head, number: number): Place | undefined {
  if (number === base.number) return base;
  const row = rows.get(sent, [...channel, number]);
  return row && { number, date: row[1], digest: row[2] };
}

export function append(context: RowContext, to: string, id: number, letter: Letter): void {
  const { rows } = context;
  const channel: ChannelKey = [to, letter.lane];
  const head = open(context, channel);
  const last = lastPlace(rows, channel, head);
  const date = Math.floor(context.date);
  const hash = createHash('sha256').update(encodeValue([last.digest, date, letter.message]));
  const row: RowKey = [...channel, last.number + 1];
  const payer = payerOf(letter);
  rows.put(sent, row, [id, date, hash.digest('hex').slice(0, 32)], payer);
  if (letter.awaited !== undefined && rows.get(awaited, [letter.awaited])?.[0] === id) {
    rows.put(awaited, [letter.awaited], [id, row], payer);
    rows.put(awaitedRows, row, id, payer);
  }
  // A forwarder goes on until nothing waits, so only the first row of a backlog needs an event.
  if (last.number === head.acknowledged) context.emit(channelsTopic, channel);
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
  const [to] = channel;
  const { base } = head;
  const { shared, isForked } = locate(head, cursor, placeAt(rows, channel, head, cursor.number));
  if (shared < base.number) {
    // While callers are left, the cursor stays as it was, and so the forwarder tells it again.
    if (!bounceAwaited(context, [...channel, shared], base.number, { reason: 'restored', from })) return;
    noteLoss(context, { to, kind: 'gap', count: base.number - shared, since: cursor.date, until: base.date });
  }
  const place = placeAt(rows, channel, head, shared) ?? base;
  if (isForked) {
    const count = Math.max(1, cursor.number - shared);
    noteLoss(context, { to, kind: 'forgotten', count, since: Math.min(place.date, cursor.date), until: cursor.date });
  }
  const epochs = isForked ? withEpoch(head.epochs, place, Math.max(context.date, cursor.epoch + 1)) : head.epochs;
  save(context, channel, { origin, cursor, acknowledged: place.number, base, epochs });
  const kept: Kept = [channel, place.number, place.digest];
  context.schedule({ at: context.time + keepSentMs, key: JSON.stringify(kept), kind: 'spare' }, ofGroup);
}

/** The key of the deadline until which the rows up to a place are kept. */
type Kept = readonly [channel: ChannelKey, number: number, digest: string];

/** Deletes the rows of one acknowledgement, except those that a restored receiver needs again. */
export function trim(context: RowContext, key: string): void {
  const { rows, time } = context;
  const [channel, number, digest] = JSON.parse(key) as Kept;
  const head = rows.get(heads, channel);
  // The channel may have been abandoned, and have begun anew.
  if (head === undefined || placeAt(rows, channel, head, number)?.digest !== digest) return;
  const until = Math.min(number, head.acknowledged);
  const base = deleteRows(context, channel, head, until);
  // The version stays, because this changes nothing that a forwarder has read.
  rows.put(heads, channel, { ...head, base }, ofGroup);
  if (base.number < until) context.schedule({ at: time, key, kind: 'retention' }, ofGroup);
}

/** Deletes a batch of the oldest rows, at most up to a number, and returns the new base. */
function deleteRows({ rows }: RowContext, channel: ChannelKey, head: Head, until: number): Place {
  let { base } = head;
  for (const [row, [id, date, digest]] of rows.range(sent, channel).take(Math.min(batchSize, until - base.number))) {
    rows.delete(sent, row);
    if (!rows.has(awaitedRows, row)) rows.delete(letters, [id]);
    base = { number: row[2], date, digest };
  }
  return base;
}

/** The row stays without its message, so that the digests of later rows still hold. */
export function skip(context: RowContext, head: Head, { channel, from }: CommandOf<'skip'>): void {
  giveUp(context, [...channel, head.acknowledged + 1], { reason: 'undeliverable', from });
  save(context, channel, head);
}

export function abandon(context: RowContext, head: Head, { channel, from }: CommandOf<'abandon'>): void {
  const { rows } = context;
  const why = { reason: 'forgotten', from } as const;
  if (!bounceAwaited(context, [...channel, 0], Number.POSITIVE_INFINITY, why)) return;
  const until = Math.min(head.base.number + batchSize, lastPlace(rows, channel, head).number);
  for (let number = head.acknowledged + 1; number <= until; number++) giveUp(context, [...channel, number], why);
  const base = deleteRows(context, channel, head, until);
  if (rows.first(sent, channel) === undefined) rows.delete(heads, channel);
  else save(context, channel, { ...head, base, acknowledged: Math.max(head.acknowledged, until) });
}

function giveUp(context: RowContext, row: RowKey, why: Bounce): void {
  const [id, date = 0] = context.rows.get(sent, row) ?? [];
  const [to] = row;
  const unseen = id === undefined ? undefined : bounce(context, id, { ...why, to });
  if (unseen !== undefined)
    noteLoss(context, { to, kind: 'undelivered', count: 1, since: date, until: date, receiver: unseen.receiver });
}

/** Gives back a batch of the awaited messages in a range of rows. Returns true if that was all of them. */
function bounceAwaited(context: RowContext, after: RowKey, until: number, why: Bounce): boolean {
  const [to, lane] = after;
  const later = context.rows.range(awaitedRows, [to, lane], { after }).take(batchSize);
  const found = later.filter(([[, , number]]) => number <= until).toArray();
  for (const [, id] of found) bounce(context, id, { ...why, to });
  return found.length < batchSize;
}

/** Deletes a letter, and gives its message back to the journal. Returns the letter if the journal has nobody to tell. */
export function bounce({ rows, forward }: RowContext, id: number, why: Bounce): Letter | undefined {
  const letter = takeLetter(rows, id);
  if (letter === undefined) return undefined;
  const command = { kind: 'journal.bounce', message: letter.message, ...why };
  return accepted(forward(command, letter.node)) === true ? undefined : letter;
}

/** Losses of one kind add up in one row, until an operator dismisses them. */
function noteLoss({ rows }: RowContext, loss: Loss): void {
  const key = [loss.to, loss.kind] as const;
  const before = rows.get(losses, key) ?? { ...loss, count: 0 };
  const since = Math.min(before.since, loss.since);
  const until = Math.max(before.until, loss.until);
  rows.put(losses, key, { ...before, count: before.count + loss.count, since, until }, ofGroup);
}
