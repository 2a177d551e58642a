/**
 * Lets the subjects that call one agent take turns, as in start-time fair queuing. Calls run in the order of their
 * turns, and then of their arrival. A call gets the turn after its subject's last one, or after the one that runs.
 *
 * Invariants:
 * - The first call stays the first until it ends, and the calls of one subject keep their order.
 * - A call that takes no turns, such as the server's, neither overtakes nor is overtaken.
 * - The open calls without a turn are older than all that have one. So an agent without users has no rows here.
 */
import type { RowReader, Rows } from '../../../../protocols/store/declare.ts';
import { payerOf, type Run, readRun } from './run.ts';
import { dropped, lanes, turns } from './tables.ts';

const last = { reverse: true };

/** Gives a new call its turn. `subject` is undefined for one that goes to the end of the queue. */
export function takeTurn(rows: Rows, run: Run, subject?: string): void {
  const { agent, number } = run;
  if (agent === undefined || run.isBeside) return;
  const first = rows.first(turns, [agent])?.[0][1];
  // The calls of a deleted agent keep their turns until they are gone, and must not come before this one.
  if ((first ?? subject) === undefined || rows.has(dropped, [agent])) return;
  const lastOf = (lane: string): number => rows.first(lanes, [agent, lane], last)?.[0][2] ?? 0;
  run.turn =
    subject === undefined
      ? (rows.first(turns, [agent], last)?.[0][1] as number)
      : Math.max(first ?? 0, lastOf(subject), lastOf('')) + 1;
  rows.put(turns, [agent, run.turn, number], true, payerOf(run));
  rows.put(lanes, [agent, subject ?? '', run.turn, number], true, payerOf(run));
}

export function endTurn(rows: Rows, { agent, subject = '', turn, number }: Run): void {
  if (agent === undefined || turn === undefined) return;
  rows.delete(turns, [agent, turn, number]);
  if (!rows.delete(lanes, [agent, subject, turn, number])) rows.delete(lanes, [agent, '', turn, number]);
}

/** Returns the call whose turn it is, given the agent's oldest open one. */
export function firstInTurn(rows: RowReader, agent: string, oldest: number): number {
  const first = rows.first(turns, [agent])?.[0][2] ?? oldest;
  return first === oldest || readRun(rows, oldest)?.turn === undefined ? oldest : first;
}
