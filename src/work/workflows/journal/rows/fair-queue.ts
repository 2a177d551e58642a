/**
 * Lets the subjects that call one agent take turns, as in start-time fair queuing. Calls run in the order of their
 * turns, and then of their arrival. A call gets the turn after its subject's last one, or after the one that runs.
 *
 * Invariants:
 * - The first call stays the first until it ends, and the calls of one subject keep their order.
 * - A call that takes no turns, such as the server's, neither overtakes nor is overtaken.
 * - The open calls without a turn have earlier places than all that have one. So an agent without users has no turns.
 */
import type { RowContext, RowReader, Rows } from '../../../../protocols/store/declare.ts';
import { journalRules } from '../rules.ts';
import { isOutOfQueue, payerOf, type Run, readRun } from './run.ts';
import { dropped, lanes, queued, turns } from './tables.ts';

const last = { reverse: true };
/** No turn is lower, so a lane need not remember this one. A call that finds no other has it. */
const lowestTurn = 1;

/** Gives a new call its turn. `subject` is undefined for one that goes to the end of the queue. */
export function takeTurn(context: RowContext, run: Run, subject?: string): void {
  const { rows } = context;
  const { agent } = run;
  if (agent === undefined || run.isBeside || isOutOfQueue(run)) return;
  const first = rows.first(turns, [agent])?.[0][1];
  // The calls of a deleted agent keep their turns until they are gone, and must not come before this one.
  if ((first ?? subject) === undefined || rows.has(dropped, [agent])) return;
  const lastOf = (lane: string | undefined): number => (first === undefined ? 0 : lastTurnOf(rows, agent, lane));
  setTurn(context, run, turnAfter(run, subject, first, lastOf), subject);
}

export function setTurn({ rows, follows }: RowContext, run: Run, turn: number, lane = ''): void {
  const agent = run.agent as string;
  run.turn = turn;
  rows.put(turns, [agent, turn, run.number], true, payerOf(run));
  if (turn === lowestTurn && follows(journalRules.fewerLanes)) return;
  rows.put(lanes, [agent, lane, turn, run.number], true, payerOf(run));
}

/** Returns the last turn in a lane, or without one in the whole queue. It is 0 if there is none. */
export const lastTurnOf = (rows: RowReader, agent: string, lane: string | undefined): number =>
  (lane === undefined ? rows.first(turns, [agent], last)?.[0][1] : rows.first(lanes, [agent, lane], last)?.[0][2]) ?? 0;

/** Returns the turn of a new call in a queue that has this `first` turn, and these last ones. */
export function turnAfter(
  { sender }: Run,
  subject: string | undefined,
  first: number | undefined,
  lastOf: (lane: string | undefined) => number,
): number {
  if (subject !== undefined) return Math.max(first ?? 0, lastOf(subject), lastOf('')) + 1;
  // A message may be older than the calls that have the last turn, so it cannot share that.
  return lastOf(undefined) + (sender === undefined ? 0 : 1);
}

export function endTurn(rows: Rows, { agent, subject = '', turn, number }: Run): void {
  if (agent === undefined || turn === undefined) return;
  rows.delete(turns, [agent, turn, number]);
  if (turn === lowestTurn && rows.first(lanes, [agent]) === undefined) return;
  if (!rows.delete(lanes, [agent, subject, turn, number])) rows.delete(lanes, [agent, '', turn, number]);
}

/** The runs and places up to this number are those of a deleted agent. */
export const droppedUpTo = (rows: RowReader, agent: string): number => rows.get(dropped, [agent]) ?? 0;

/** Returns the number of the call whose turn it is. */
export function firstOpenOf(rows: RowReader, agent: string): number | undefined {
  if (rows.first(queued, [agent]) === undefined) return undefined;
  const found = rows.first(queued, [agent], { after: [agent, droppedUpTo(rows, agent)] });
  if (found === undefined) return undefined;
  const [[, place], number] = found;
  const oldest = number === true ? place : number;
  const first = rows.first(turns, [agent])?.[0][2] ?? oldest;
  return first === oldest || readRun(rows, oldest)?.turn === undefined ? oldest : first;
}
