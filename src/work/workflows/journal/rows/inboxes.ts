/**
 * An *inbox* has the open messages of one sender to one agent. Only its first message is in the agent's queue. So turns
 * cannot reorder a sender's messages, and one that steps aside takes all later ones along without touching them.
 * A retry has the position of the first try, and stays aside until its backoff is over.
 *
 * Invariants:
 * - A message has a `place` exactly while it is the first of its inbox, and has not stepped aside.
 * - A message that joins the queue never comes before a call that has begun.
 */

import type { RowReader, Rows } from '../../../../protocols/store/declare.ts';
import { kindAbove } from '../../../host-lists.ts';
import type { Change } from './change.ts';
import { droppedUpTo, endTurn, firstOpenOf, takeTurn } from './fair-queue.ts';
import type { Terms } from './message.ts';
import { inboxOf, keyInInbox, payerWith, type Run } from './run.ts';
import { inboxes, kindsWithTurns, turns } from './tables.ts';

const numberIn = (row: readonly [readonly [string, string, number], number | true] | undefined): number | undefined =>
  row?.[1] === true ? row[0][2] : row?.[1];

/** Returns the number of the first open message with the same sender and agent as this one. */
export function firstInInbox(rows: RowReader, message: Run): number | undefined {
  const [agent, sender] = inboxOf(message);
  return numberIn(rows.first(inboxes, [agent, sender], { after: [agent, sender, droppedUpTo(rows, agent)] }));
}

/** Returns the number of the message directly before or behind this one in its inbox. */
export const neighbourInInbox = (rows: RowReader, message: Run, side: 'before' | 'behind'): number | undefined =>
  numberIn(rows.first(inboxes, inboxOf(message), { after: keyInInbox(message), reverse: side === 'before' }));

/** Lets the first message of each touched inbox join its queue. The heads must have been saved. */
export function moveInboxes(change: Change): void {
  const { rows, runs } = change;
  for (const touched of change.inboxes) {
    const number = firstInInbox(rows, touched);
    const first = number === undefined ? undefined : runs.get(number);
    if (first === undefined || first.place !== undefined || change.phaseOf(first).keepsAside) continue;
    // A retry is parked once it has copied its outcomes. In the queue, it would then hold up all senders.
    if (first.firstTry !== undefined && first.copying !== undefined) continue;
    joinQueue(change, first);
    runs.saveOne(first);
  }
  change.inboxes.clear();
}

/** Returns the subject of a message, if the subjects of its kind take turns. */
export const laneOf = (rows: RowReader, { agent, subject }: Run): string | undefined =>
  subject !== undefined && rows.has(kindsWithTurns, [kindAbove(agent as string)]) ? subject : undefined;

/** Gives a message the place of its arrival. It goes to the end if a later call has begun, or if calls take turns. */
export function joinQueue({ rows, runs, context }: Change, message: Run): void {
  const [agent] = inboxOf(message);
  const lane = laneOf(rows, message);
  if (lane !== undefined || rows.first(turns, [agent]) !== undefined) {
    message.place = context.nextToken();
    takeTurn(context, message, lane);
    return;
  }
  const number = firstOpenOf(rows, agent);
  const first = number === undefined ? undefined : runs.get(number);
  const isLate = first !== undefined && first.token > 0 && (first.place ?? first.number) > message.number;
  message.place = isLate ? context.nextToken() : message.number;
}

/** Takes a message that has not begun out of the queue. Other code may run it, so it also gives up its version. */
export function stepAside(rows: Rows, message: Run): void {
  if (message.sender === undefined || message.undoing !== undefined) return;
  endTurn(rows, message);
  message.turn = undefined;
  message.place = undefined;
  message.version = 0;
}

/** Stores what a host says of a message's kind. The sender could not know that. */
export function noteTerms(rows: Rows, message: Run, { version, keepMs, takesTurns = false }: Terms): void {
  message.version ||= version;
  message.keepMs = keepMs;
  const kind = kindAbove(message.agent as string);
  if (message.subject === undefined || takesTurns === rows.has(kindsWithTurns, [kind])) return;
  if (takesTurns) rows.put(kindsWithTurns, [kind], true, payerWith(message));
  else rows.delete(kindsWithTurns, [kind]);
}
