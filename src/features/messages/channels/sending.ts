/** The sender's side of a channel: follows the receiver's cursor, and deletes the rows in the end. */

import type { RowContext } from '../../../protocols/store/declare.ts';
import { batchSize, type ChannelKey, type CommandOf, keepSentMs, type Mark } from './commands.ts';
import { lastPlace, placeAt, save } from './head.ts';
import { beginning, countRefusals, isSameMark, locate, locateInQueue, withEpoch } from './history.ts';
import { bounce, bounceAwaited, noteLoss } from './losses.ts';
import { announceGap, append, countUnacknowledged, numberInOrder, numberInTurn, numberSealable } from './numbering.ts';
import { entries, oldestIn, queues } from './queue.ts';
import { droppedTo, unlistReading } from './reading-rows.ts';
import { takeAside, takeBackRefused } from './refused.ts';
import {
  awaitedRows,
  type Epoch,
  type Head,
  heads,
  type Left,
  noParcel,
  ofGroup,
  type Place,
  parcels,
  sent,
  stopCounting,
} from './rows.ts';
import { messageRules } from './rules.ts';

/** Ends the epoch of each channel, because the numbers that follow may have been used before the restore. */
export function beginEpochs(context: RowContext): void {
  const { rows, nextToken } = context;
  for (const [channel, head] of rows.range(heads, [])) {
    const newest = rows.get(queues, channel)?.newest;
    // The date is still that of the backup, but tokens have jumped, so two restores never begin the same epoch.
    const epochs = withEpoch(head.epochs, lastPlace(rows, channel, head), nextToken(), newest);
    save(context, channel, { ...head, epochs });
  }
}

/** Stores the receiver's cursor, and numbers the messages that leave next. Returns their bytes if they take turns. */
export function acknowledge(context: RowContext, stored: Head, command: CommandOf<'acknowledge'>): number | undefined {
  const { rows } = context;
  const { channel, origin, cursor, isInMesh, window, isSealed } = command;
  const known = { ...stored, origin, ...(isInMesh !== undefined && { isInMesh }) };
  const isKnown = isSameMark(cursor, stored.cursor);
  const head = isKnown ? save(context, channel, known) : follow(context, known, command);
  if (head?.left !== undefined) catchUp(context, channel, head, head.left);
  // A forwarder that repeats the cursor asks for a longer window.
  else if (head !== undefined && (isKnown || countUnacknowledged(rows, channel, head) === 0)) {
    if (window !== undefined) return numberInTurn(context, channel, head, window);
    (isSealed ? numberSealable : numberInOrder)(context, channel, head);
  }
  return undefined;
}

export function numberForCouriers(context: RowContext, head: Head, { channel }: CommandOf<'number'>): void {
  if (head.left === undefined) numberSealable(context, channel, head);
  else catchUp(context, channel, head, head.left);
}

/** Moves the head to a new cursor. Returns undefined if that takes another command. */
function follow(
  context: RowContext,
  { left: wasLeft, ...head }: Head,
  command: CommandOf<'acknowledge'>,
): Head | undefined {
  const { rows } = context;
  const { channel, from, cursor } = command;
  const [to, lane] = channel;
  const { base } = head;
  const own = placeAt(rows, channel, head, cursor.number);
  const location = locate(head, cursor, own);
  const queue = location.isForked && own?.digest !== cursor.digest ? rows.get(queues, channel) : undefined;
  const last = lastPlace(rows, channel, head).number;
  const hasEntry = (stamp: string): boolean => rows.has(entries, [...channel, stamp]);
  const left = queue && locateInQueue(head, cursor, location, { ...queue, last, hasEntry });
  const { shared, isForked } = left === undefined ? location : { shared: last, isForked: true };
  if (shared < base.number) {
    // If more calls must be failed, the cursor is not stored yet, so the forwarder repeats this command.
    if (!bounceAwaited(context, [...channel, shared], { reason: 'restored', from }, (number) => number <= base.number))
      return undefined;
    noteLoss(context, { to, kind: 'gap', count: base.number - shared, since: cursor.date, until: base.date });
    if (lane === 'results') announceGap(context, channel, base.date);
  }
  const place = placeAt(rows, channel, head, shared) ?? base;
  if ((isForked && left === undefined) || wasLeft !== undefined)
    noteForgotten(context, to, { ...place, number: shared }, cursor);
  const epochs = isForked ? withEpoch(head.epochs, place, Math.max(context.date, cursor.epoch + 1)) : head.epochs;
  const seenRefusals = countRefusals(head, cursor);
  const moved = { ...head, cursor, acknowledged: place.number, seenRefusals, epochs, ...(left && { left }) };
  const isSetBack = context.follows(messageRules.crews) && !head.isInMesh && place.number < head.acknowledged;
  const saved = save(context, channel, isSetBack ? { ...moved, setBackAt: context.nextToken() } : moved);
  noteTaken(context, channel, head, place.number - head.acknowledged);
  // Refused messages stay in their rows if those will be sent again, which keeps their order.
  if (own?.digest === cursor.digest && shared >= cursor.number) takeBackRefused(context, command);
  keep(context, channel, place);
  return saved;
}

/** Numbers a batch of the queued messages that had arrived before this group was restored, and acknowledges them. */
function catchUp(context: RowContext, channel: ChannelKey, { left: _, ...head }: Head, left: Left): void {
  const { cursor } = head;
  const before = lastPlace(context.rows, channel, head);
  const last = numberInOrder(context, channel, head, ({ stamp, date }) => stamp <= left.stamp && date <= left.date);
  const count = last.number - before.number;
  save(context, channel, { ...head, acknowledged: head.acknowledged + count, ...(count === batchSize && { left }) });
  noteTaken(context, channel, head, count);
  if (count > 0) keep(context, channel, last);
  const isRetraced = last.digest === cursor.digest && head.epochs.some(({ id }) => id === cursor.epoch);
  if (count < batchSize && !isRetraced)
    noteForgotten(context, channel[0], { ...last, date: (head.epochs.at(-1) as Epoch).date }, cursor);
}

/** Takes the next rows after the acknowledged ones out of their senders' backlogs. */
function noteTaken({ rows }: RowContext, channel: ChannelKey, { acknowledged }: Head, count: number): void {
  const later = rows.range(sent, channel, { after: [...channel, acknowledged] });
  for (const [, [id]] of later.take(Math.max(0, count))) stopCounting(rows, id);
}

function noteForgotten(context: RowContext, to: string, shared: Place, cursor: Mark): void {
  const count = Math.max(1, cursor.number - shared.number);
  noteLoss(context, { to, kind: 'forgotten', count, since: Math.min(shared.date, cursor.date), until: cursor.date });
}

function keep(context: RowContext, channel: ChannelKey, { number, digest }: Place): void {
  const kept: Kept = { channel, number, digest };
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
    unlistReading(rows, id);
    base = { number: row[2], date, digest };
  }
  return base;
}

/** Gives up the first waiting message. Its row stays empty, so that the digests of later rows still hold. */
export function skip(context: RowContext, { channel, version, from, receiver }: CommandOf<'skip'>): boolean {
  const { rows } = context;
  const head = rows.get(heads, channel);
  if (head?.version !== version) return false;
  const id = rows.get(sent, [...channel, head.acknowledged + 1])?.[0] ?? oldestIn(rows, channel)?.parcel ?? noParcel;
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
export function replace(
  context: RowContext,
  { left: _, ...head }: Head,
  { channel, from, origin }: CommandOf<'replace'>,
): void {
  const { acknowledged: start } = head;
  if (!bounceAwaited(context, [...channel, 0], { reason: 'replaced', from }, (number) => number <= start)) return;
  const base = deleteRows(context, channel, head, start);
  save(context, channel, { ...head, base, ...(base.number === start && { origin, cursor: beginning, start }) });
}

export function abandon(context: RowContext, head: Head, { channel, from }: CommandOf<'abandon'>): void {
  const { rows } = context;
  const [to] = channel;
  const why = { reason: 'forgotten', from, to } as const;
  if (rows.has(queues, channel)) {
    numberInOrder(context, channel, head);
    return;
  }
  if (appendRefused(context, channel) || !bounceAwaited(context, [...channel, 0], why, () => true)) return;
  const until = Math.min(head.base.number + batchSize, lastPlace(rows, channel, head).number);
  for (const [[, , number], [id, date]] of rows.range(sent, channel, { after: [...channel, head.acknowledged] })) {
    if (number > until) break;
    const receiver = bounce(context, id, why)?.receiver;
    if (receiver !== undefined)
      noteLoss(context, { to, kind: 'undelivered', count: 1, since: date, until: date, receiver });
  }
  const base = deleteRows(context, channel, head, until);
  if (rows.first(sent, channel) === undefined) {
    rows.delete(heads, channel);
    if (rows.has(droppedTo, [to])) rows.delete(droppedTo, [to]);
  } else save(context, channel, { ...head, base, acknowledged: Math.max(head.acknowledged, until) });
}
