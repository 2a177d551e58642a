/**
 * Tries a one-way message again. The retry is a rerun that waits for a date, and starts in the command that ends the
 * failed run. So the message is at all times open or owed, and its sender's later messages stay behind it.
 */

import { runIdOf } from '../../../base/access/owned-ids.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { isOfEndedWork } from '../../../work/ended-work.ts';
import { longestBackoffMs, type Retry } from '../../../work/workflows/journal/commands.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import { hasOwnInbox, isOwed, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import { rerun } from '../../../work/workflows/journal/starts.ts';
import { chainOf, isStopped } from '../../chains/validator/chains.ts';
import { failedTries } from './rows.ts';

/** If the rerun is refused, as for the award of an allocation, the message stays owed. */
export function retryMessage(change: Change, failed: Run, { retries, backoffMs, reused, keys }: Retry): void {
  const { id, number, agent = '', workflow, subject, sender, starter } = failed;
  const retried = failedTries.of(failed);
  if (failed.ended !== 'failed' || !isOwed(failed) || retried >= retries) return;
  if (isOfEndedWork(change.context, subject, sender?.since) || isStopped(change.rows, chainOf(failed))) return;
  const as = `${runIdOf(agent, workflow.slice(agent.indexOf('/') + 1), `retry-${number}`)}~m`;
  const dueDate = change.date + backoffDelay(retried, backoffMs, Math.max(backoffMs, longestBackoffMs));
  const command = { kind: 'journal.rerun', id, as, reused, keys, generated: true } as const;
  const keepsOrder = change.context.follows(journalRules.keptKeys) && !hasOwnInbox(failed);
  rerun(change, starter, failed, command, (run) => {
    Object.assign(run, { dueDate, sender });
    if (keepsOrder) run.firstTry = failed.firstTry ?? number;
    failedTries.set(run, retried + 1);
  });
}
