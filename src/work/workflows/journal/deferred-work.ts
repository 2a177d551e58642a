/**
 * The work on a run that grows with its size: copying outcomes into it, cancelling its children, freeing what
 * it holds, dropping what only an open run needs, and deleting the rest once it is forgotten. A change does a portion, and leaves the remainder to a deadline. The head says
 * what is left to do, and commands and queries go by the head, so they never see rows that only wait to be deleted.
 */

import { decodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { isBeginningNote, isPatchNote, runTopic } from './commands.ts';
import { free } from './holdings.ts';
import { endInvitation } from './invitations.ts';
import { unlistSome } from './noted-waits.ts';
import { assign, parkUntil, tellOwner } from './owners.ts';
import { expire } from './retention.ts';
import { type Change, maxRunsAtOnce } from './rows/change.ts';
import { add, entryAt } from './rows/entries.ts';
import type { Budget } from './rows/part.ts';
import { hasStopped, mayReopen, payerOf, type Run } from './rows/run.ts';
import { children, holdings, mailRows, part, runRows } from './rows/tables.ts';
import { approvals, isOfKind } from './rows/waits.ts';
import { journalRules } from './rules.ts';

/** What visiting a child costs, if deleting a row costs 1. */
const childCost = 4;
const copyCost = 2;
const holdingCost = 8;

export const newBudget = (): Budget => ({ left: maxRunsAtOnce * childCost });

/** A resumed run has given its id to its rerun. It is forgotten, but its rows stay until they are copied. */
const isResumed = ({ id, rerunAs }: Run): boolean => rerunAs === id;

/** Cancels an open run that is not being undone yet. */
export function cancel(change: Change, run: Run, node: NodeId): void {
  add(change.rows, run, { kind: 'cancel', at: change.date, node });
  for (const one of change.declared.parts) one.onControl?.(change, run, 'cancel');
  cancelChildren(change, run);
  if (run.owner === undefined) assign(change, run);
  else tellOwner(change, run);
  change.context.emit(runTopic(run.id), true);
}

/** Has the children cancelled, and all else that it has asked for, when a run begins to be undone. It can then start none. */
export function cancelChildren({ rows, deferred, declared }: Change, run: Run): void {
  if (declared.parts.some((one) => one.mayHaveAsked?.(run))) deferred.add(run);
  if (rows.first(children, [run.number, part.child]) === undefined) return;
  run.cancelledUpTo = 0;
  deferred.add(run);
}

/** Does a portion of the deferred work, parents before their children. */
export function doDeferredWork(change: Change, budget = newBudget()): void {
  const { deferred, context, time } = change;
  if (deferred.size === 0) return;
  for (const run of deferred) {
    const isDone = [copySome, cancelSome, releaseSome, freeSome, unlistSome, dropSome].every((work) =>
      work(change, run, budget),
    );
    if (!isDone) context.schedule({ at: time, key: run.number, kind: 'timer' }, payerOf(run));
    else if (run.isBeside && run.ended !== undefined) endInvitation(change, run);
    deferred.delete(run);
  }
}

/**
 * Returns true if a rerun has all outcomes that it reuses. They keep their order. Every call below `reused` was made
 * before any later call ended, so the code reaches them without the outcomes that are left out.
 */
function copySome(change: Change, run: Run, budget: Budget): boolean {
  if (run.copying === undefined) return true;
  const { rows, runs, date } = change;
  const source = runs.get(run.source as number);
  // The agent of both runs was deleted, so the rerun is about to go too.
  if (source === undefined || (source.isForgotten && !isResumed(source))) return true;
  for (; run.copying < source.length && run.settled < run.reused; run.copying += 1) {
    if (budget.left <= 0) return false;
    budget.left -= copyCost;
    const entry = entryAt(rows, source, run.copying);
    const { kind, call = 0 } = entry;
    const isOutcome = kind === 'done' || kind === 'failed';
    run.hasDiverged ||= isOutcome ? call >= run.reused : kind === 'failing' || kind === 'cancel';
    // A replay needs the patches to reach the outcomes, and the questions and marks to know what each was for.
    const isQuestion = kind === 'waits' && call < run.reused && isOfKind(approvals, entry.name ?? '');
    const isNeeded = isQuestion || isPatchNote(entry) || (call < run.reused && hasMarks(entry));
    if (change.context.follows(journalRules.patches) && isNeeded) add(rows, run, { ...entry, at: date });
    // Code that saw another date might not reach the outcomes that follow.
    if (change.context.follows(journalRules.beginnings) && isBeginningNote(entry))
      add(rows, run, { ...entry, at: date });
    // A later call may have caused a failure: a wait has lost a race, or the undoing has cancelled a child.
    if (!isOutcome || call >= run.reused || (kind === 'failed' && run.hasDiverged)) continue;
    // If the entry kept its former time, the sleeps and timeouts that follow would be over at once.
    add(rows, run, { ...entry, at: date });
  }
  run.copying = undefined;
  source.copiers -= 1;
  if (isResumed(source)) change.deferred.add(source);
  if (run.dueDate !== undefined && run.dueDate > date) parkUntil(change.context, run, run.dueDate);
  else assign(change, run);
  return true;
}

function hasMarks({ kind, value }: { readonly kind: string; readonly value?: Uint8Array | undefined }): boolean {
  const note = kind === 'began' && value !== undefined ? decodeValue(value) : undefined;
  return note?.ok === true && 'marks' in Object(note.value);
}

/** Returns true if no child is left to cancel. A child that is being undone takes care of its own children. */
function cancelSome(change: Change, run: Run, budget: Budget): boolean {
  const { number, cancelledUpTo } = run;
  if (cancelledUpTo === undefined) return true;
  const after = [number, part.child, cancelledUpTo] as [number, 0, number];
  for (const [key] of change.rows.range(children, [number, part.child], { after })) {
    if (budget.left <= 0) return false;
    budget.left -= childCost;
    const child = change.runs.get(key[2]) as Run;
    if (child.undoing === undefined && child.ended === undefined) cancel(change, child, run.undoneBy as NodeId);
    run.cancelledUpTo = child.number;
  }
  run.cancelledUpTo = undefined;
  return true;
}

/** Returns true unless a part has rows left to release for a run that has stopped. */
const releaseSome = (change: Change, run: Run, budget: Budget): boolean =>
  !hasStopped(run) || change.declared.parts.every((one) => one.onStopped?.(change, run, budget) !== false);

/** Returns true unless the run has ended and still holds something. */
function freeSome(change: Change, run: Run, budget: Budget): boolean {
  if (run.ended === undefined || run.holdings === 0) return true;
  for (const [[, call]] of change.rows.range(holdings, [run.number])) {
    if (budget.left <= 0) return false;
    budget.left -= holdingCost;
    free(change, run, call);
  }
  return true;
}

/** Returns true if no row is left to delete. */
function dropSome(change: Change, run: Run, budget: Budget): boolean {
  if (run.ended === undefined || mayReopen(run) || (isResumed(run) && run.copiers > 0)) return true;
  const { rows, runs } = change;
  for (const [key] of run.mailbox === undefined ? [] : rows.range(mailRows, [run.mailbox])) {
    if (budget.left <= 0) return false;
    rows.delete(mailRows, key);
    budget.left -= 1;
  }
  const firstKept = run.isForgotten ? part.head : part.result;
  for (const [key] of rows.range(runRows, [run.number])) {
    if (key[1] >= firstKept) break;
    if (budget.left <= 0) return false;
    rows.delete(runRows, key);
    const child = key[1] === part.child ? runs.get((key as number[])[2] as number) : undefined;
    budget.left -= child === undefined ? 1 : childCost;
    if (child?.isOverdue) expire(change, child);
  }
  if (run.isForgotten) runs.remove(run);
  return true;
}
