/** The host's part of `retryMessages`: it says from which step a failed message can be tried again, and with which keys. */

import { isNonRetryable, reviveThrown } from '../../../base/thrown.ts';
import { decoded, failureIn } from '../../../work/workflows/failures.ts';
import { RerunPlan } from '../../../work/workflows/handles/rerun.ts';
import { RerunKeys } from '../../../work/workflows/handles/rerun-keys.ts';
import type { Retry } from '../../../work/workflows/journal/commands.ts';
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
  const { id, state, run, journal, over } = execution;
  if (options.retries === 0 || state.crashes?.isPoison || isNonRetryable(reviveThrown(failureIn(error))))
    return undefined;
  const plan = new RerunPlan(kinds, { id, state: 'failed' }, decoded(error));
  for (const entry of state.entries) plan.learn(entry);
  // No person has asked for a retry, so it discards no answer.
  await plan.findOutage('total', async (index) => decoded(await journal.valueAt(index)));
  const reused = plan.reusedByRetry();
  if (reused === undefined) return undefined;
  await journal.written();
  // The home of a callee may be away for long, and the run holds up its agent meanwhile. So the message is then owed.
  const keys = await run.store.client
    .retry((within) => new RerunKeys(run.store, kinds, within).after(id, { reused, repeatsDone: false }), {
      signal: over.share(),
      retryUnsent: true,
    })
    .catch((error: unknown) => void (over.aborted || execution.warn(error)));
  return keys && keys.length <= maxKeysBytes ? { ...options, reused, keys } : undefined;
}
