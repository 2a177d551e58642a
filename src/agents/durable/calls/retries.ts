/** The host's part of `retryMessages`: it says from which step a failed message can be tried again. */

import { QuorateError } from '../../../base/errors.ts';
import { isNonRetryable, reviveThrown } from '../../../base/thrown.ts';
import { decoded, failureIn } from '../../../work/workflows/failures.ts';
import { RerunPlan } from '../../../work/workflows/handles/rerun.ts';
import type { Retry } from '../../../work/workflows/journal/commands.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { WaitKind } from '../../../work/workflows/wait-kind.ts';

/** Resolves with undefined if the message must not be tried again. The validators count the tries. */
export async function retryOf(
  execution: Execution,
  kinds: readonly WaitKind[],
  options: Omit<Retry, 'reused'>,
  error: Uint8Array | undefined,
): Promise<Retry | undefined> {
  const { id, state, run } = execution;
  if (state.crashes?.isPoison || isNonRetryable(reviveThrown(failureIn(error)))) return undefined;
  if (!run.store.client.isKnownToSupport(journalRules.messageRetries)) {
    const text = `Message '${id}' is not tried again, because retryMessages needs the newest format. Finish the upgrade, and rerun it.`;
    execution.warn(new QuorateError('NOT_PERMITTED', text, { id }));
    return undefined;
  }
  const plan = new RerunPlan(kinds, { id, state: 'failed' }, decoded(error));
  for (const entry of state.entries) plan.learn(entry);
  // No person has asked for a retry, so it discards no answer.
  await plan.findOutage('total', async (index) => decoded(await execution.journal.valueAt(index)));
  const reused = plan.reusedByRetry();
  return reused === undefined ? undefined : { ...options, reused };
}
