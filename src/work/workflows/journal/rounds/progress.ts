/**
 * How an open round moves on: responses fill its seats until it ends, and its asker is told.
 *
 * Invariants:
 * - A seat takes one response, and none after the end. Only the erasure of a person changes it again.
 * - A round ends once, and is open only while its wait is.
 * - The asker's journal has no answer before the end.
 */

import { sameBytes } from '../../../../base/encoding/byte-fields.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { valueBytes } from '../../../../base/encoding/value-reference.ts';
import { maxToldBytes, runTopic } from '../commands.ts';
import { tellEntry } from '../owners.ts';
import type { Change } from '../rows/change.ts';
import { add, watchTimeouts } from '../rows/entries.ts';
import type { MessageOf } from '../rows/message.ts';
import type { Run } from '../rows/run.ts';
import { calls, part, timeouts } from '../rows/tables.ts';
import type { RoundNews } from './replies.ts';
import {
  askedRuns,
  finalSeat,
  idOf,
  isOpen,
  type OpenedRound,
  openRounds,
  participantOf,
  roundAt,
  roundHeads,
  roundOfCall,
  type Seat,
  saveRound,
  saveSeat,
  seatAt,
  seats,
  stopAsking,
} from './rows.ts';
import { sweep } from './sweep.ts';

type Response = Pick<Seat, 'state' | 'value' | 'why'>;

const nothing = encodeValue(undefined);
/** The owner adds the weights in another order. Telling it too early costs only a read. */
const tolerance = 1 - 1e-9;

export const responseWith = (value: Uint8Array | undefined): Response =>
  value === undefined || sameBytes(value, nothing) ? { state: 'abstained' } : { state: 'answered', value };

/** Returns false if the result is not the answer to a question. */
export function receiveAnswer(change: Change, { id, state, value }: MessageOf<'result'>): boolean {
  const asked = change.rows.get(askedRuns, [id]);
  if (asked === undefined) return false;
  const [number, index] = asked;
  const round = change.rows.get(roundHeads, [number]);
  if (!isOpen(round)) change.rows.delete(askedRuns, [id]);
  else if (state === 'done') respond(change, round, index, responseWith(value));
  else respond(change, round, index, state === 'failed' ? { state, value } : { state: 'gone', why: state });
  return true;
}

/** Fills a missing seat of an open round. */
export function respond(change: Change, round: OpenedRound, index: number, response: Response): void {
  const { rows } = change;
  const seat = seatAt(rows, round, index);
  stopAsking(rows, round, seat);
  saveSeat(rows, round, index, { ...participantOf(seat), ...response });
  round.responded += 1;
  round.weight += seat.weight;
  round.bytes += response.value === undefined ? 0 : valueBytes(response.value);
  if (round.responded === round.participants) endRound(change, round, 'complete');
  else checkThreshold(change, round);
}

/** Tells the owner once that the weight which it awaits has responded. Saves the head. */
export function checkThreshold(change: Change, round: OpenedRound): void {
  if (round.threshold !== undefined && round.weight >= round.threshold * tolerance) {
    round.threshold = undefined;
    tell(change, round, 'began', { id: idOf(round), isChecked: round.terms.isChecked });
  }
  saveRound(change.rows, round);
}

/** Returns false if the wait whose time is up is not that of a round. */
export function endAtDeadline(change: Change, run: Run, call: number): boolean {
  const round = roundAt(change.rows, run.number, call);
  if (!isOpen(round)) return false;
  endRound(change, round, 'deadline');
  return true;
}

export function endRound(change: Change, round: OpenedRound, end: NonNullable<RoundNews['end']>): void {
  const { rows, context, date } = change;
  const run = change.runs.get(round.asker.number) as Run;
  // The rounds of a run that has stopped are withdrawn in portions, so this one may not have had its turn yet.
  round.ended = { end: hasStopped(run) ? 'withdrawn' : end, at: date };
  round.cursor = 0;
  rows.delete(openRounds, [round.number]);
  const wait = rows.get(calls, [run.number, part.call, round.asker.call]);
  if (typeof wait === 'object') rows.delete(timeouts, [run.number, part.timeout, round.terms.deadlineAt, wait[0]]);
  if (round.ended.end !== 'withdrawn') tellEnd(change, round, { id: idOf(round), end });
  watchTimeouts(change, run);
  context.emit(runTopic(run.id), true);
  sweep(change, round);
}

export const hasStopped = ({ ended, undoing }: Run): boolean => (ended ?? undoing) !== undefined;

/** Small answers come with the news. Unless the owner checks them, they also end the wait, which saves a commit. */
function tellEnd(change: Change, round: OpenedRound, news: RoundNews): void {
  const { rows } = change;
  const { number, asker, terms, bytes } = round;
  const isSmall = bytes <= maxToldBytes;
  const endsWait = isSmall && !terms.isChecked;
  const all = isSmall && { seats: Array.from(rows.range(seats, [number, 'seat']), ([, seat]) => finalSeat(seat)) };
  tell(change, round, endsWait ? 'done' : 'began', { ...news, ...all, isChecked: terms.isChecked });
  if (endsWait) rows.delete(roundOfCall, [asker.number, asker.call]);
}

function tell(change: Change, { asker }: OpenedRound, kind: 'began' | 'done', news: RoundNews): void {
  const { rows, runs, date } = change;
  const { number, call, starter } = asker;
  const run = runs.get(number) as Run;
  const wait = rows.get(calls, [number, part.call, call]);
  if (hasStopped(run) || typeof wait !== 'object') return;
  const entry = { kind, at: date, node: starter, call, name: wait[1], value: encodeValue(news) };
  add(rows, run, entry);
  tellEntry(change, run, entry);
}
