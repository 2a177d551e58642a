/**
 * The root's side of stand-ins: how each stands, and the stages of the grace period (`locks/grace.ts`). Each restore
 * begins a *term*, whose number is above all earlier tokens. A home is *awaited* until it has reported in that term.
 */
import { noNode } from '../../../base/identity/node-id.ts';
import { idOfCall } from '../../../protocols/coordination/primitives/locks/core.ts';
import { grace, graceMs, graceTopic } from '../../../protocols/coordination/primitives/locks/grace.ts';
import { type LockEntry, LockReader } from '../../../protocols/coordination/primitives/locks/store.ts';
import { type RowContext, type RowReader, table } from '../../../protocols/store/declare.ts';
import { findRun, type Run } from './rows/run.ts';
import { doubts } from './rows/tables.ts';
import type { Standing } from './stand-in-commands.ts';

/** Yields the homes whose runs may hold something in this group, by name. */
export type HomesIn = (rows: RowReader, after?: string) => IteratorObject<string>;

const term = table<[], number>('standIns.term');
/** The last term in which each home has reclaimed all its locks. */
export const reports = table<[home: string], number>('standIns.report');
export const ofMesh = { node: noNode, name: 'stand-ins' };

/** A stand-in's first call waits until it is freed, and this one takes what it stands in for. */
export const takingCall = 1;
/** The list of homes may change, so it is read this often while one is awaited. Milliseconds. */
const lookMs = 2_000;

/** Returns 0 if the group was never restored. */
export const termOf = (rows: RowReader): number => rows.get(term, []) ?? 0;

export const hasReported = (rows: RowReader, home: string): boolean => rows.get(reports, [home]) === termOf(rows);

function setTimer({ rows, time, schedule }: RowContext, purpose: 'start' | 'look', afterMs: number): void {
  schedule({ at: time + afterMs, key: `${purpose} ${termOf(rows)}`, kind: 'timer' }, ofMesh);
}

/** The state still has the time of its backup, so the period counts from the new group's first batch. */
export function beginGrace(context: RowContext): void {
  context.rows.put(term, [], context.nextToken(), ofMesh);
  context.rows.put(grace, [], 'leases', ofMesh);
  setTimer(context, 'start', 0);
  context.emit(graceTopic, true);
}

/** Ignores the timers of earlier terms. */
export function advanceGrace(timer: string, homesIn: HomesIn, context: RowContext): void {
  const { rows } = context;
  if (timer === `start ${termOf(rows)}`) setTimer(context, 'look', graceMs);
  if (timer !== `look ${termOf(rows)}`) return;
  if (homesIn(rows).every((home) => hasReported(rows, home))) rows.delete(grace, []);
  else {
    setTimer(context, 'look', lookMs);
    if (rows.get(grace, []) === 'homes') return;
    rows.put(grace, [], 'homes', ofMesh);
  }
  const command = { kind: 'grant.reopen', term: termOf(rows) };
  context.forward(command, noNode);
  context.emit(graceTopic, true);
}

export function reclaim(id: string, { rows, forward }: RowContext): void {
  const run = findRun(rows, id);
  if (run !== undefined) forward({ kind: 'grant.reclaim' }, noNode, { call: [run.number, takingCall], run: id });
}

export const lockOfStandIn = (rows: RowReader, { number }: Run): LockEntry | undefined =>
  new LockReader(rows).lock(noNode, idOfCall([number, takingCall]));

export function standingOf(rows: RowReader, id: string): Standing {
  const run = findRun(rows, id);
  if (run === undefined) return 'missing';
  if (run.undoing !== undefined) return 'failed';
  if (run.inOrder > 0) return 'freed';
  if (run.ended !== undefined) return 'done';
  const token = lockOfStandIn(rows, run)?.token;
  if (token === undefined) return 'open';
  if (token === 0) return 'queued';
  return rows.has(doubts, [run.number, takingCall]) ? 'unconfirmed' : token;
}
