/** What becomes of the runs of an agent when its record changes hands, or is deleted. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { corrected, type Payer, storeRules, timeOfDate } from '../../../protocols/store/declare.ts';
import { runTopic } from './commands.ts';
import { end, hasLostRecord, type Loss, lose, tellOwner, turnsOf } from './owners.ts';
import { forget } from './retention.ts';
import { type Change, maxRunsAtOnce } from './rows/change.ts';
import { droppedUpTo, firstOpenOf } from './rows/fair-queue.ts';
import { historyOf } from './rows/history.ts';
import { payerWith, type Run } from './rows/run.ts';
import { dropped, droppedAsIdle, dropping, queued, spent } from './rows/tables.ts';

export const droppedPrefix = 'dropped ';
export const spentPrefix = 'spent ';
/** How long after its end the call of a deleted agent cannot be repeated. Milliseconds. */
const spentMs = 3_600_000;

export function followRecord(change: Change, agent: string, how: Loss): void {
  for (const run of turnsOf(change, agent))
    if (run.owner !== undefined && hasLostRecord(change.rows, run)) lose(change, run, how);
  change.agents.add(agent);
}

/** The group pays if the run has been deleted already. */
const payerFor = (run: Run | undefined): Payer => (run ? payerWith(run) : { node: '' as NodeId, name: '' });

/** None of the agent's runs or their descendants goes on. They are deleted in portions, and nothing is undone. */
export function dropRuns(change: Change, agent: string, hasExpired: boolean): void {
  const { rows, runs } = change;
  for (const one of change.declared.parts) one.onAgentDeleted?.(change, agent);
  const [last, newest] = historyOf(rows, 'agent', agent).next().value ?? [];
  if (last === undefined) return;
  const first = firstOpenOf(rows, agent);
  const lastPlace = rows.first(queued, [agent], { reverse: true })?.[0][1] ?? 0;
  rows.put(dropped, [agent], Math.max(last, lastPlace), payerFor(newest && runs.get(last)));
  if (hasExpired) rows.put(droppedAsIdle, [agent], true, payerFor(undefined));
  else if (rows.has(droppedAsIdle, [agent])) rows.delete(droppedAsIdle, [agent]);
  if (rows.has(dropping, [agent])) rows.delete(dropping, [agent]);
  if (first !== undefined) dropRun(change, runs.get(first) as Run);
  dropSomeRuns(change, agent);
}

export function dropSomeRuns(change: Change, agent: string): void {
  const { rows, runs, context, time } = change;
  const before = rows.get(dropping, [agent]) ?? droppedUpTo(rows, agent) + 1;
  const visited = historyOf(rows, 'agent', agent, before).take(maxRunsAtOnce).toArray();
  const portion = visited.flatMap(([number, run]) => (run && runs.get(number)) ?? []);
  for (const run of portion) dropRun(change, run);
  const [last] = visited[maxRunsAtOnce - 1] ?? [];
  const payer = payerFor(portion[0]);
  if (last === undefined) rows.delete(dropped, [agent]);
  else context.schedule({ at: time, key: droppedPrefix + agent, kind: 'timer' }, payer);
  if (last === undefined && rows.has(droppedAsIdle, [agent])) rows.delete(droppedAsIdle, [agent]);
  if (!context.follows(storeRules.packedIndex)) return;
  if (last === undefined) rows.delete(dropping, [agent]);
  else rows.put(dropping, [agent], last, payer);
}

export function dropRun(change: Change, run: Run): void {
  if (run.isForgotten) return;
  const until =
    (run.ended === undefined ? change.time : timeOfDate(corrected(run.lastAt, change.context), change)) + spentMs;
  if (run.agent !== undefined && until > change.time && !change.rows.has(droppedAsIdle, [run.agent])) {
    change.rows.put(spent, [run.id], true, payerWith(run));
    change.context.schedule({ at: until, key: spentPrefix + run.id, kind: 'retention' }, payerWith(run));
  }
  discardRun(change, run);
}

/** Deletes a run, and undoes nothing. */
export function discardRun(change: Change, run: Run): void {
  if (run.ended === undefined) {
    tellOwner(change, run);
    Object.assign(run, { undoing: 'cancelled', undoneBy: run.starter, ended: 'cancelled', copying: undefined });
    end(change, run);
    change.context.emit(runTopic(run.id), true);
  }
  forget(change, run);
}
