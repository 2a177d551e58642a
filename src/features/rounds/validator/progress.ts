/**
 * How an open round moves on: it takes responses until it ends, and its asker is told.
 *
 * Invariants:
 * - A participant has one response, and none after the end. Only the erasure of a person changes it again.
 * - A round ends once, and is open only while its wait is.
 * - A sealed round closes its set of commitments once, and takes no answer before that.
 * - The asker's journal has no answer before the end.
 */

import { sameBytes } from '../../../base/encoding/byte-fields.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { maxToldBytes, runTopic } from '../../../work/workflows/journal/commands.ts';
import { tellEntry } from '../../../work/workflows/journal/owners.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { add, watchTimeouts } from '../../../work/workflows/journal/rows/entries.ts';
import { hasStopped, payerOf, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { calls, part, timeouts } from '../../../work/workflows/journal/rows/tables.ts';
import type { RoundNews } from './replies.ts';
import {
  allParticipants,
  endOfReveals,
  finalView,
  idOf,
  isOpen,
  keyOfRounds,
  type OpenedRound,
  openRounds,
  type ParticipantRow,
  participantAt,
  roundAt,
  roundOfCall,
  saveParticipant,
  saveRound,
  stopAsking,
  withoutRoute,
} from './rows.ts';
import { digestOfSet } from './signatures.ts';
import { sweep } from './sweep.ts';

export type Response = Pick<ParticipantRow, 'state' | 'value' | 'why' | 'commitment' | 'seal' | 'salt' | 'signature'>;

const nothing = encodeValue(undefined);
/** Allows for rounding, since the owner sums the weights in another order. Telling it too early costs only a read. */
const tolerance = 1 - 1e-9;

export const responseWith = (value: Uint8Array | undefined): Response =>
  value === undefined || sameBytes(value, nothing) ? { state: 'abstained' } : { state: 'answered', value };

/** Stores the response of a participant for whom an open round still waits. */
export function respond(change: Change, round: OpenedRound, index: number, response: Response): void {
  const { rows } = change;
  const participant = participantAt(rows, round, index);
  stopAsking(change, round, participant);
  saveParticipant(rows, round, index, { ...withoutRoute(participant), ...response });
  round.responded += 1;
  round.weight += participant.weight;
  round.bytes += response.value === undefined ? 0 : valueBytes(response.value);
  moveOn(change, round);
}

export function commit(change: Change, round: OpenedRound, index: number, commitment: Response): void {
  saveParticipant(change.rows, round, index, { ...participantAt(change.rows, round, index), ...commitment });
  moveOn(change, round);
}

/** After a response or a commitment: ends the round if it is complete, or else checks the owner's threshold. */
function moveOn(change: Change, round: OpenedRound): void {
  if (round.sealing !== undefined) round.sealing = { ...round.sealing, awaited: round.sealing.awaited - 1 };
  if (round.responded === round.participants) endRound(change, round, 'complete');
  else if (round.sealing?.awaited === 0) stopWaiting(change, round);
  else checkThreshold(change, round);
}

/** Ends a round. A sealed one first takes no more commitments, and gets its duration again to collect the answers. */
function stopWaiting(change: Change, round: OpenedRound): void {
  const participants =
    round.sealing !== undefined && round.sealing.closed === undefined ? allParticipants(change.rows, round) : [];
  const awaited = participants.filter(({ commitment }) => commitment !== undefined).length;
  if (awaited === 0) {
    endRound(change, round, 'deadline');
    return;
  }
  round.sealing = { awaited, closed: digestOfSet(participants) };
  round.cursor = 0;
  moveTimeout(change, round, endOfReveals(round));
  sweep(change, round);
}

/** Sets the date at which the wait of a round is up, or removes it. */
function moveTimeout(change: Change, { asker: { number, call } }: OpenedRound, until?: number): void {
  const { rows, runs } = change;
  const run = runs.get(number) as Run;
  const wait = rows.get(calls, [number, part.call, call]);
  if (typeof wait === 'object') {
    const [index, label, former = 0] = wait;
    rows.delete(timeouts, [number, part.timeout, former, index]);
    if (until !== undefined) {
      rows.put(calls, [number, part.call, call], [index, label, until], payerOf(run));
      rows.put(timeouts, [number, part.timeout, until, index], true, payerOf(run));
    }
  }
  watchTimeouts(change, run);
}

/** Tells the owner once that the weight which it awaits has responded. Saves the head. */
export function checkThreshold(change: Change, round: OpenedRound): void {
  if (round.threshold !== undefined && round.weight >= round.threshold * tolerance) {
    const { isChecked, strict } = round.terms;
    round.threshold = undefined;
    tell(change, round, 'began', { id: idOf(round), isChecked, ...(strict && { strict }) });
  }
  saveRound(change.rows, round);
}

/** Returns false if the wait whose time is up is not that of a round. */
export function endAtDeadline(change: Change, run: Run, call: number): boolean {
  const round = keyOfRounds.of(run) === undefined ? undefined : roundAt(change.rows, run.number, call);
  if (!isOpen(round)) return false;
  stopWaiting(change, round);
  return true;
}

export function endRound(change: Change, round: OpenedRound, end: NonNullable<RoundNews['end']>): void {
  const { rows, context, date } = change;
  const run = change.runs.get(round.asker.number) as Run;
  // The rounds of a run that has stopped are withdrawn in portions, so this one may not have had its turn yet.
  round.ended = { end: hasStopped(run) ? 'withdrawn' : end, at: date };
  round.cursor = 0;
  rows.delete(openRounds, [round.number]);
  if (round.ended.end !== 'withdrawn') tellEnd(change, round, { id: idOf(round), end });
  moveTimeout(change, round);
  context.emit(runTopic(run.id), true);
  sweep(change, round);
}

/** Tells the asker of the end, with the answers if they are small. If they need no check, that also ends its wait. */
function tellEnd(change: Change, round: OpenedRound, news: RoundNews): void {
  const { rows } = change;
  const { asker, terms, bytes } = round;
  const isSmall = bytes <= maxToldBytes;
  const endsWait = isSmall && !terms.isChecked;
  const all = isSmall && { seats: allParticipants(rows, round).map(finalView) };
  const counting = { ...(terms.warns && { warns: terms.warns }), ...(terms.strict && { strict: terms.strict }) };
  tell(change, round, endsWait ? 'done' : 'began', { ...news, ...all, ...counting, isChecked: terms.isChecked });
  if (endsWait) rows.delete(roundOfCall, [asker.number, asker.call]);
}

export function tell(change: Change, { asker }: OpenedRound, kind: 'began' | 'done', news: RoundNews): void {
  const { rows, runs, date } = change;
  const { number, call, starter } = asker;
  const run = runs.get(number) as Run;
  const wait = rows.get(calls, [number, part.call, call]);
  if (hasStopped(run) || typeof wait !== 'object') return;
  const entry = { kind, at: date, node: starter, call, name: wait[1], value: encodeValue(news) };
  add(rows, run, entry);
  tellEntry(change, run, entry);
}
