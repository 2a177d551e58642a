/**
 * A round is withdrawn with its wait, and deleted with its run. A run that gives its id to another, as `continueAsNew`
 * does, *passes* its rounds on. Those are kept like an ended run, so an endless loop does not collect them for ever.
 */

import type { RowDeadline } from '../../../protocols/store/declare.ts';
import { forEver } from '../../../work/workflows/journal/commands.ts';
import { keptMs } from '../../../work/workflows/journal/retention.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import type { Budget } from '../../../work/workflows/journal/rows/part.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';
import { endRound } from './progress.ts';
import {
  heldRounds,
  isOpen,
  keptRounds,
  keyOfRounds,
  passedUpTo,
  payerOfRound,
  type RoundHead,
  roundAt,
  roundHeads,
  roundOfCall,
  saveRound,
} from './rows.ts';
import { sweep } from './sweep.ts';

export const roundExpiryPrefix = 'round ';

/** What visiting a round costs, if deleting a row costs 1. */
const roundCost = 8;

/** Withdraws the round of a call, if it has one, because the run no longer waits for it. */
export function leaveRound(change: Change, run: Run, call: number): void {
  const round = keyOfRounds.of(run) === undefined ? undefined : roundAt(change.rows, run.number, call);
  if (round === undefined) return;
  change.rows.delete(roundOfCall, [run.number, call]);
  if (round.terms === undefined) dropRound(change, round.number);
  else if (isOpen(round)) endRound(change, round, 'withdrawn');
}

export function passRounds(former: Run, successor: Run): void {
  if (keyOfRounds.of(former) === undefined) return;
  keyOfRounds.set(successor, keyOfRounds.of(former));
  passedUpTo.set(former, former.number);
}

/** Returns true unless a run that has stopped has rounds left to withdraw, to pass on or to delete. */
export function releaseRounds(change: Change, run: Run, budget: Budget): boolean {
  const roundKey = keyOfRounds.of(run);
  if (roundKey === undefined) return true;
  const { rows } = change;
  for (const [[, call]] of rows.range(roundOfCall, [run.number])) {
    if (budget.left <= 0) return false;
    budget.left -= roundCost;
    leaveRound(change, run, call);
  }
  if (!run.isForgotten) return true;
  for (const [[, number]] of rows.range(keptRounds, [roundKey], { after: [roundKey, passedUpTo.of(run) ?? 0] })) {
    if (budget.left <= 0) return false;
    budget.left -= roundCost;
    if (passedUpTo.of(run) === undefined) dropRound(change, number);
    else if (!passOn(change, run, rows.get(roundHeads, [number]) as RoundHead)) break;
  }
  return true;
}

/** Begins the retention of a round. Returns false if it is a round of a later run. */
function passOn({ rows, context, time }: Change, run: Run, round: RoundHead): boolean {
  if (round.asker.number !== run.number) return false;
  passedUpTo.set(run, round.number);
  const at = Math.min(forEver, time + (run.keepMs ?? keptMs));
  round.expiry = { at, kind: run.keepMs === undefined ? 'spare' : 'retention' };
  context.schedule(deadlineOf(round.number, round.expiry), payerOfRound(round));
  saveRound(rows, round);
  return true;
}

const deadlineOf = (number: number, expiry: Omit<RowDeadline, 'key'>): RowDeadline => ({
  ...expiry,
  key: roundExpiryPrefix + number,
});

/** Hides a round at once. Its rows are deleted in portions. */
export function dropRound(change: Change, number: number): void {
  const { rows, context } = change;
  const round = rows.get(roundHeads, [number]) as RoundHead;
  const { asker, expiry } = round;
  if (expiry !== undefined) context.unschedule(deadlineOf(number, expiry));
  rows.delete(keptRounds, [asker.roundKey, number]);
  rows.delete(roundOfCall, [asker.number, asker.call]);
  if (rows.has(heldRounds, [number])) rows.delete(heldRounds, [number]);
  round.isDropped = true;
  // It may still be open, because a stopped run withdraws its rounds in portions.
  if (isOpen(round)) endRound(change, round, 'withdrawn');
  else sweep(change, round);
}
