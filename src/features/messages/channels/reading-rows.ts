/** The rows of readings: which replace each other, when they expire, and how many were dropped. */

import { hash } from 'node:crypto';
import type { DroppedMessages } from '../../../base/reporting/channel-status.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Value } from '../../../base/value.ts';
import {
  type Payer,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type Rows,
  table,
  timeOfDate,
} from '../../../protocols/store/declare.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import { expiryOf, type Reading } from '../../../work/workflows/journal/rows/reading.ts';
import { ofGroup } from './payers.ts';
import { messageRules } from './rules.ts';

export type DropReason = keyof DroppedMessages;

/** What it takes to drop a parcel from wherever it waits. */
export type Listed = {
  /** Its key in `replaceable`. */
  readonly key?: [slot: string, firstId: number] | undefined;
  /** Its turn in `held`, if it was ever held back. */
  readonly heldAs?: number;
  /** The home that has refused it. */
  readonly refusedBy?: string | undefined;
  /** The agreed time at which a forwarder was last seen to send its large value. */
  readonly crossingAt?: number;
};

export const readings = table<[parcel: number], Listed>('channels.reading');
/** The parcels of each slot, in the order of their sending. One that is set aside gets a new id, and keeps its key. */
export const replaceable = table<[slot: string, firstId: number], number>('channels.replaceable');

/** The counts of the readings that were dropped in the channel to a home, and of those dropped anywhere else. */
export const droppedTo = table<[to: string], DroppedMessages>('channels.droppedTo');
export const droppedHere = table<[], DroppedMessages>('channels.droppedHere');

export const readingIn = (message: unknown): Reading | undefined => fieldOf(message, 'reading') as Reading | undefined;

export const withReading = (message: Value, reading: Reading): Value => ({ ...(message as object), reading });

/** Readings with the same *slot* replace each other. The validators or the border state the sender, never its code. */
export function slotOf(message: unknown): string | undefined {
  const key = readingIn(message)?.key;
  if (key === undefined) return undefined;
  const { sender, agent, method } = message as MessageOf<'call'>;
  const parts = [sender.home, sender.agent ?? [sender.run], agent, method, key];
  return hash('sha256', JSON.stringify(parts), 'base64url').slice(0, 22);
}

/** Returns the parcels in the slot of a message that were first posted after an id. */
export function parcelsInSlot(rows: RowReader, message: unknown, after = 0): number[] {
  const slot = slotOf(message);
  return slot === undefined
    ? []
    : Array.from(rows.range(replaceable, [slot], { after: [slot, after] }), ([, id]) => id);
}

/** Returns the timer of a reading that expires. A correction of the date moves it to where this then puts it. */
export function timerOf(reading: Reading, key: string, context: RowContext): RowDeadline | undefined {
  const date = expiryOf(reading, context);
  return Number.isFinite(date) ? { at: timeOfDate(date, context), key, kind: 'timer' } : undefined;
}

/** The key of a parcel's timer. */
export interface Expiry {
  readonly expiryOf: number;
}

function timerOfParcel(context: RowContext, id: number, message: Value): RowDeadline | undefined {
  const reading = readingIn(message);
  return reading && timerOf(reading, JSON.stringify({ expiryOf: id } satisfies Expiry), context);
}

export function watchExpiry(context: RowContext, id: number, message: Value, payer: Payer): void {
  const timer = timerOfParcel(context, id, message);
  if (timer !== undefined) context.schedule(timer, payer);
}

export function unwatchExpiry(context: RowContext, id: number, message: Value): void {
  const timer = timerOfParcel(context, id, message);
  if (timer !== undefined) context.unschedule(timer);
}

export function listReading(context: RowContext, id: number, message: Value, payer: Payer, firstId = id): void {
  if (!context.follows(messageRules.readings) || readingIn(message) === undefined) return;
  const slot = slotOf(message);
  const key: Listed['key'] = slot === undefined ? undefined : [slot, firstId];
  context.rows.put(readings, [id], { key }, payer);
  if (key !== undefined) context.rows.put(replaceable, key, id, payer);
  watchExpiry(context, id, message, payer);
}

/** Adds to the row of a parcel, if that is a reading. */
export function noteOnReading(rows: Rows, id: number, news: Listed): void {
  const listed = rows.get(readings, [id]);
  if (listed !== undefined) rows.put(readings, [id], { ...listed, ...news }, ofGroup);
}

export function unlistReading(rows: Rows, id: number): void {
  const listed = rows.get(readings, [id]);
  if (listed === undefined) return;
  rows.delete(readings, [id]);
  if (listed.key !== undefined) rows.delete(replaceable, listed.key);
}

export function countDropped(rows: Rows, reason: DropReason, to?: string): void {
  const next = (counts = { expired: 0, replaced: 0 }): DroppedMessages => ({ ...counts, [reason]: counts[reason] + 1 });
  if (to === undefined) rows.put(droppedHere, [], next(rows.get(droppedHere, [])), ofGroup);
  else rows.put(droppedTo, [to], next(rows.get(droppedTo, [to])), ofGroup);
}
