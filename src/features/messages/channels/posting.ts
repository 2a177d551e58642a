/** A message on its way into a channel. It may first wait for its date, and then for the home of its receiver. */

import {
  type Answer,
  done,
  endOfDelay,
  type RowCommandContext,
  type RowContext,
  timeOfDate,
} from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { dated } from '../../../work/workflows/journal/rows/reading.ts';
import { isDropped, listByAgent } from './by-agent.ts';
import { type CommandOf, channelsTopic, type Envelope, refused } from './commands.ts';
import { formerChannel } from './former-names.ts';
import { countHeld, takeHeld } from './held.ts';
import { bounce } from './losses.ts';
import { append } from './numbering.ts';
import { noteOnReading, readingIn, unwatchExpiry, withReading } from './reading-rows.ts';
import { replaceEarlier } from './readings.ts';
import { takeAside } from './refused.ts';
import {
  awaited,
  countWaiting,
  held,
  heldByAge,
  isHeldBack,
  type Parcel,
  parcels,
  payerOf,
  putParcel,
  stopAwaiting,
  takeParcel,
  unitOfReceiver,
  unlistDelayed,
  unlistToSelf,
  writeParcel,
} from './rows.ts';
import { messageRules } from './rules.ts';

/** `origin` is that of the former group which has left the message, if one has. */
export function post(context: RowCommandContext, command: Omit<CommandOf<'post'>, 'kind'>, origin?: string): void {
  const { rows, date, client } = context;
  const { lane, receiver, subject, message, to, delayMs = 0, awaited: key, sender } = command;
  const reading = context.follows(messageRules.readings) ? readingIn(message) : undefined;
  const parcel: Parcel = {
    lane,
    receiver,
    message: reading === undefined ? message : withReading(message, dated(reading, context)),
    node: client,
    ...(command.action !== undefined && { action: command.action }),
    ...(subject !== undefined && { subject }),
    ...(key !== undefined && { awaited: key }),
    ...(origin !== undefined && { origin }),
    ...(sender !== undefined && (delayMs > 0 || to === undefined) && { sender }),
    ...(delayMs > 0 && { delay: [date, Math.min(date + delayMs, Number.MAX_SAFE_INTEGER)] }),
  };
  const id = putParcel(context, parcel);
  if (delayMs === 0) countWaiting(context, id, parcel);
  if (context.follows(messageRules.delayIndex)) listByAgent(rows, id, parcel);
  if (key !== undefined) {
    stopAwaiting(rows, key);
    rows.put(awaited, [key], [id], payerOf(parcel));
  }
  if (delayMs > 0) checkDelay(context, id);
  else if (to === undefined || (lane === 'calls' && isHeldBack(rows, receiver))) hold(context, id, parcel);
  else append(context, to, id, parcel);
  if (reading !== undefined) replaceEarlier(context, id, parcel);
}

/** Sets the timer of a delayed parcel. One that is due is held back, because its receiver may have another home by now. */
export function checkDelay(context: RowContext, id: number): void {
  const parcel = context.rows.get(parcels, [id]);
  if (parcel?.delay === undefined) return;
  const at = timeOfDate(endOfDelay(...parcel.delay, context), context);
  if (at <= context.time) {
    hold(context, id, parcel);
    replaceEarlier(context, id, parcel);
  } else context.schedule({ at, key: id, kind: 'timer' }, payerOf(parcel));
}

export function amend(context: RowContext, { parcel: id, message }: CommandOf<'amend'>): void {
  const { rows } = context;
  const stored = rows.get(parcels, [id]) as Parcel;
  const wasDelayed = unlistDelayed(rows, id, stored);
  // Without `delay`, the parcel's pending timer does nothing.
  const parcel = { ...stored, message, ...(wasDelayed && { delay: undefined }) };
  writeParcel(rows, id, parcel);
  if (wasDelayed) hold(context, id, parcel);
}

function hold(context: RowContext, id: number, parcel: Parcel): void {
  const { rows, date, emit, nextToken } = context;
  countWaiting(context, id, parcel);
  unlistDelayed(rows, id, parcel);
  const unit = unitOfReceiver(parcel.receiver);
  if (!isHeldBack(rows, unit)) emit(channelsTopic, unit);
  const turn = nextToken();
  rows.put(held, [unit, turn], id, payerOf(parcel));
  rows.put(heldByAge, [turn], [unit, Math.floor(date)], payerOf(parcel));
  if (parcel.delay !== undefined && context.follows(messageRules.dueTurns)) writeParcel(rows, id, { ...parcel, turn });
  noteOnReading(rows, id, { heldAs: turn });
  countHeld(rows, 1);
}

export function route(context: RowCommandContext, { unit, from, to }: CommandOf<'route'>): Answer {
  const { rows } = context;
  // The node that has searched may not know the rule of the kind yet.
  if (to === from && context.isElsewhere(unit))
    return refused('NOT_PERMITTED', { reason: 'other-home', kind: kindAbove(unit) });
  const local: Parcel[] = [];
  for (const id of takeHeld(rows, unit)) {
    const parcel = rows.get(parcels, [id]);
    if (parcel === undefined || isDropped(rows, id, parcel)) continue;
    if (to === from) {
      takeParcel(rows, id);
      unwatchExpiry(context, id, parcel.message);
      // The agents of a former group were given up with it, and so is what they sent each other.
      if (parcel.origin === undefined) local.push(parcel);
    } else {
      unlistToSelf(rows, id, parcel);
      append(context, parcel.origin === undefined ? to : formerChannel(to, parcel.origin), id, parcel);
    }
  }
  const answer = handOver(context, from, local);
  return answer.ok ? done(isHeldBack(rows, unit)) : answer;
}

export function discard(context: RowContext, { unit, from, to }: CommandOf<'discard'>): number {
  const ids = to === undefined ? takeHeld(context.rows, unit) : takeAside(context.rows, to, unit);
  for (const id of ids) bounce(context, id, { reason: 'discarded', from });
  return ids.length;
}

/** Gives messages to this group's journal, which does not know the name of its home. */
export function handOver({ forward, client }: RowCommandContext, home: string, envelopes: readonly Envelope[]): Answer {
  const command = { kind: 'journal.receive', home, messages: envelopes.map(({ message }) => message) };
  return envelopes.length === 0 ? done() : forward(command, client);
}
