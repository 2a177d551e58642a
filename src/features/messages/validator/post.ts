/**
 * Posting a message, and the messages that the end of a run or a wait causes. A change only collects its letters, and
 * delivers them last (`delivery.ts`). So a long chain of cancellations needs no recursion, and is done in portions.
 *
 * Invariants:
 * - A called run posts one result, however it ends. A sealed answer posts its commitment before that.
 * - A call has a row in `callees` until it has its result, or its wait is given up.
 */

import { table } from '../../../protocols/store/declare.ts';
import { type Change, letterOf } from '../../../work/workflows/journal/rows/change.ts';
import { entryAt } from '../../../work/workflows/journal/rows/entries.ts';
import { type Route, replyTo } from '../../../work/workflows/journal/rows/message.ts';
import { payerOf, payerWith, type Run } from '../../../work/workflows/journal/rows/run.ts';
import type { Letter } from '../../../work/workflows/journal/rows/tables.ts';
import { withdraw } from '../channels/rows.ts';
import { signerOf } from './hooks.ts';
import { hasEndedUnbegun, recalledWith, recallTimer, unbegun } from './recalls.ts';
import { type Callee, calleeCount, callees, hasStaged } from './rows.ts';
import { finishItem } from './subscriptions.ts';

/** Messages that wait to be sent, in batches. Those that an action has staged are under the number of its run. */
export const staged = table<[batch: number, index: number], Letter>('journal.staged');
/** The batches that each agent has yet to release, and how many letters of each it has committed. */
export const releases = table<[agent: string, turn: number], readonly [batch: number, count: number]>(
  'journal.release',
);

export const releasePrefix = 'release ';

/** Posts a message of a run, behind those that its agent has committed and that are still being released. */
export function post({ rows, context, letters }: Change, run: Run, message: Letter['message'], route: Route): void {
  const letter = letterOf(run, message, route);
  if (run.agent === undefined || rows.first(releases, [run.agent]) === undefined) letters.push(letter);
  else {
    const batch = context.nextToken();
    rows.put(staged, [batch, 0], letter, payerWith(run));
    rows.put(releases, [run.agent, batch], [batch, 1], payerWith(run));
  }
}

/** Schedules the sending of the first `count` messages that an action has staged. The others will be dropped. */
export function releaseStaged({ rows, context, time }: Change, run: Run, count: number): void {
  const agent = run.agent as string;
  if (rows.first(releases, [agent]) === undefined)
    context.schedule({ at: time, key: releasePrefix + agent, kind: 'timer' }, payerWith(run));
  rows.put(releases, [agent, context.nextToken()], [run.number, count], payerWith(run));
  hasStaged.set(run, false);
}

/** Tells the caller of a run, if it has one, how the run has ended. Only a deleted run ends without an entry. */
export function postResult(change: Change, run: Run): void {
  const { rows, letters } = change;
  const { id, sender, ended = 'cancelled' } = run;
  if (sender?.topic !== undefined) finishItem(change, run, sender.topic);
  if (sender?.call === undefined) return;
  const { kind, value: stored } = entryAt(rows, run, run.length - 1);
  const value = hasEndedUnbegun(change, run) ? unbegun : stored;
  const outcome = kind === 'ended' ? { state: ended, value, subject: run.subject } : { state: 'deleted' as const };
  const route = { from: run.home ?? sender.home, to: sender.home };
  const result = { ...replyTo(id, sender), ...outcome } as const;
  letters.push(
    letterOf(run, sender.pledge ? signerOf(change).attested(change, run, sender.pledge, result) : result, route),
  );
}

/** Cancels what a call has called, because its wait is given up. */
export function cancelCallee(change: Change, run: Run, call: number): void {
  const callee = forgetCallee(change, run, call);
  if (callee !== undefined && callee.recall !== 'sent') postCancel(change, run, call, callee);
}

/** Handles a `recallTimer`. */
export function recall(change: Change, key: string): void {
  const [number, first] = key.split(' ').map(Number) as [number, number];
  const run = change.runs.get(number);
  if (run === undefined) return;
  for (const [call, callee] of recalledWith(change, run, first)) {
    change.rows.put(callees, [number, call], { ...callee, recall: 'sent' }, payerOf(run));
    postCancel(change, run, call, callee);
  }
}

/** Takes a call back if it has not left. Otherwise a cancellation follows its route. */
function postCancel(change: Change, run: Run, call: number, { id, agent, route, recall }: Callee): void {
  if (withdraw(change.rows, id)) {
    const result = { kind: 'result', id, caller: run.id, call: [run.number, call], state: 'cancelled' } as const;
    const told = recall === undefined ? result : { ...result, value: unbegun };
    change.letters.push(letterOf(run, told, { from: route.from, to: route.from }));
  } else post(change, run, { kind: 'cancel', id, agent }, route);
}

export function forgetCallee({ rows, context }: Change, run: Run, call: number): Callee | undefined {
  const callee = rows.get(callees, [run.number, call]);
  if (rows.delete(callees, [run.number, call])) calleeCount.set(run, calleeCount.of(run) - 1);
  if (typeof callee?.recall === 'number') context.unschedule(recallTimer(run, call, callee.recall));
  return callee;
}
