/**
 * Drops the readings that wait in an inbox. A dropped one leaves no run, only a count.
 *
 * Invariants:
 * - A run is dropped only while it has the field `asReading` and no owner. It loses that with an owner that may have begun it.
 * - A run with a slot has been replaced, unless `latest` names it.
 */

import { table } from '../../../protocols/store/declare.ts';
import { discardRun } from '../../../work/workflows/journal/agent-changes.ts';
import { maxMessageRetries } from '../../../work/workflows/journal/commands.ts';
import { isDropped } from '../../../work/workflows/journal/owners.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { setTurn } from '../../../work/workflows/journal/rows/fair-queue.ts';
import { firstInInbox, laneOf } from '../../../work/workflows/journal/rows/inboxes.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import { dated, expiryOf, hasExpired, type Reading } from '../../../work/workflows/journal/rows/reading.ts';
import { hasStopped, isOutOfQueue, payerOf, payerWith, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import { countDropped, type DropReason, slotOf, timerOf } from '../channels/reading-rows.ts';
import { asReading, failedTries } from './rows.ts';

const latest = table<[slot: string], number>('journal.latestReading');

export const readingPrefix = 'reading ';

/** Counts a reading that comes too late to be stored, and returns whether it does. */
export function dropsOnArrival({ rows, context }: Change, reading: Reading): boolean {
  const isLate = hasExpired(dated(reading, context), context);
  if (isLate) countDropped(rows, 'expired');
  return isLate;
}

/** Saves the new run of a reading, and drops the one that it replaces. */
export function admitReading(change: Change, run: Run, message: MessageOf<'call'>): void {
  const { rows, runs, context } = change;
  const { since, expiresInMs } = dated(message.reading as Reading, context);
  const slot = slotOf(message);
  asReading.set(run, { slot, since, expiresInMs });
  // A retry could come after a newer reading, or after the expiry.
  if (context.follows(journalRules.keptKeys)) failedTries.set(run, maxMessageRetries);
  runs.saveOne(run);
  if (slot !== undefined) {
    const earlier = rows.get(latest, [slot]);
    rows.put(latest, [slot], run.number, payerOf(run));
    if (earlier !== undefined) checkReading(change, earlier);
  }
  checkReading(change, run.number);
}

/** Drops a waiting reading that has expired or was replaced, and otherwise sets its timer. */
function checkReading(change: Change, number: number): void {
  const { rows, runs, context } = change;
  const run = runs.get(number);
  const reading = run && asReading.of(run);
  if (run === undefined || reading === undefined || run.owner !== undefined || isDropped(rows, run)) return;
  const { slot } = reading;
  const isReplaced = slot !== undefined && rows.get(latest, [slot]) !== number;
  const timer = timerOf(reading, readingPrefix + number, context);
  if (isReplaced) drop(change, run, 'replaced');
  else if (hasExpired(reading, context)) drop(change, run, 'expired');
  else if (timer !== undefined) context.schedule(timer, payerWith(run));
}

export function onReadingTimer(change: Change, number: string): void {
  const agent = change.runs.get(Number(number))?.agent;
  // The agent may have stopped at a reading that had expired before the date was set back.
  if (agent !== undefined) change.agents.add(agent);
  checkReading(change, Number(number));
}

/** A reading that has stepped aside waits again. Any other that ends or loses its owner is a reading no more. */
export function releaseReading({ rows, context, time }: Change, run: Run): void {
  const { number } = run;
  const reading = asReading.of(run);
  if (reading === undefined) return;
  const key = readingPrefix + number;
  const timer = timerOf(reading, key, context);
  if (timer !== undefined) context.unschedule(timer);
  if (isOutOfQueue(run) && !hasStopped(run)) {
    context.schedule({ at: time, key, kind: 'timer' }, payerWith(run));
    return;
  }
  const { slot } = reading;
  if (slot !== undefined && rows.get(latest, [slot]) === number) rows.delete(latest, [slot]);
  asReading.set(run, undefined);
}

export function isExpired({ context }: Change, run: Run): boolean {
  const reading = asReading.of(run);
  return reading !== undefined && hasExpired(reading, context);
}

export function mayBeDropped({ context }: Change, run: Run, date: number): boolean {
  const reading = asReading.of(run);
  return reading !== undefined && (reading.slot !== undefined || expiryOf(reading, context) <= date);
}

function drop(change: Change, run: Run, reason: DropReason): void {
  const { rows, runs } = change;
  const { place, turn, subject } = run;
  discardRun(change, run);
  runs.saveOne(run);
  countDropped(rows, reason);

  // The sender keeps its place. Otherwise one that sends faster than the queue moves would never reach the front.
  const number = place === undefined ? undefined : firstInInbox(rows, run);
  const next = number === undefined ? undefined : runs.get(number);
  if (next === undefined || asReading.of(next) === undefined || next.subject !== subject) return;
  next.place = place;
  if (turn !== undefined) setTurn(change.context, next, turn, laneOf(rows, next));
  runs.saveOne(next);
}
