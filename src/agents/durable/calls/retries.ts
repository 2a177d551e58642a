/** The host's part of `retryMessages`: it says from which step a failed message can be tried again, and with which keys. */

import { QuorateError } from '../../../base/errors.ts';
import { isNonRetryable, reviveThrown } from '../../../base/thrown.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { decoded, failureIn } from '../../../work/workflows/failures.ts';
import { RerunPlan } from '../../../work/workflows/handles/rerun.ts';
import { RerunKeys } from '../../../work/workflows/handles/rerun-keys.ts';
import type { Retry } from '../../../work/workflows/journal/commands.ts';
import { journalRules } from '../../../work/workflows/journal/rules.ts';
import type { Execution } from '../../../work/workflows/run/execution.ts';
import type { WaitKind } from '../../../work/workflows/wait-kind.ts';

/** The keys are part of the entry that ends the run, which must fit into one command even if the storage is full. */
const maxKeysBytes = 8 * 1024;

/** Resolves with undefined if the message must not be tried again. The validators count the tries. */
export async function retryOf(
  execution: Execution,
  kinds: readonly WaitKind[],
  options: Pick<Retry, 'retries' | 'backoffMs'>,
  error: Uint8Array | undefined,
): Promise<Retry | undefined> {
  const { id, state, run, journal } = execution;
  const { client } = run.store;
  if (options.retries === 0 || state.crashes?.isPoison || isNonRetryable(reviveThrown(failureIn(error))))
    return undefined;
  const plan = new RerunPlan(kinds, { id, state: 'failed' }, decoded(error));
  for (const entry of state.entries) plan.learn(entry);
  // No person has asked for a retry, so it discards no answer.
  await plan.findOutage('total', async (index) => decoded(await journal.valueAt(index)));
  const reused = plan.reusedByRetry();
  if (reused === undefined) return undefined;
  await journal.written();
  const keys = await journal.persist(async (within: OrderingOptions) =>
    (await client.supports(journalRules.keptKeys, within))
      ? new RerunKeys(client, kinds, within).after(id, { reused, repeatsDone: false })
      : null,
  );
  if (keys === null) {
    const text = `Message '${id}' is not tried again, because retryMessages needs the newest format. Finish the upgrade, and rerun it.`;
    execution.warn(new QuorateError('NOT_PERMITTED', text, { id }));
  }
  return keys && keys.length <= maxKeysBytes ? { ...options, reused, keys } : undefined;
}
