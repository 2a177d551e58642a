/** Gives up a call with `unlessGone` whose agent is of a kind that no node has ever hosted. */
import { isOfKnownKind, unknownGraceMs } from '../../../work/gone.ts';
import { forgetOrphan } from '../../../work/holds.ts';
import { rootName } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { dropRun } from '../../../work/workflows/journal/agent-changes.ts';
import { saveQueues, turnsOf } from '../../../work/workflows/journal/owners.ts';
import { type Change, letterOf } from '../../../work/workflows/journal/rows/change.ts';
import { replyTo } from '../../../work/workflows/journal/rows/message.ts';
import { payerWith, type Run } from '../../../work/workflows/journal/rows/run.ts';

export const unknownPrefix = 'unknown ';

/** Sets the timer that gives up a call to an unknown kind. Only the root needs it: no such call is routed to a home. */
export function watchUnknown({ rows, context, time }: Change, run: Run, home: string): void {
  if (home !== rootName || run.ended !== undefined || isOfKnownKind(rows, run.agent as string)) return;
  context.schedule({ at: time + unknownGraceMs, key: unknownPrefix + run.number, kind: 'timer' }, payerWith(run));
}

export function giveUpIfUnknown(change: Change, number: number): void {
  const run = change.runs.get(number);
  if (run?.agent === undefined || run.sender?.call === undefined || run.ended !== undefined) return;
  const { id, agent, sender } = run;
  if (run.token !== 0 || isOfKnownKind(change.rows, agent)) return;
  const result = { ...replyTo(id, sender), state: 'unknown' } as const;
  change.letters.push(letterOf(run, result, { from: rootName, to: sender.home }));
  // Forget the caller, or dropping the run would send it a second result.
  run.sender = { ...sender, call: undefined };
  dropRun(change, run);
  saveQueues(change);
  if (turnsOf(change, agent).length === 0) forgetOrphan(kindAbove(agent), agent, change.context);
}
