/** A page stays open for days, and has no loop of its own in which to try again. */

import { isQuorateError } from '../base/errors.ts';
import { backoffDelay } from '../base/runtime/backoff.ts';

const passing: readonly unknown[] = [
  'NOT_DELIVERED',
  'UNKNOWN_OUTCOME',
  'NO_QUORUM',
  'ARCHIVE_UNAVAILABLE',
  'TIMED_OUT',
  'RATE_LIMITED',
  'REJECTED',
  'STOPPED',
];

function mayPass(error: unknown): boolean {
  if (!isQuorateError(error) || ['closed', 'no-such-method', 'abandoned'].includes(error.data['reason'] as string))
    return false;
  return passing.includes(error.code === 'HANDLER_FAILED' ? error.data['code'] : error.code);
}

/** Repeats `work` after errors that may pass, until `signal` aborts. `onError` gets those, and others are thrown. */
export async function retrying<T>(
  signal: AbortSignal,
  work: () => Promise<T>,
  onError?: (error: unknown) => void,
): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await work();
    } catch (error) {
      if (signal.aborted || !mayPass(error)) throw error;
      onError?.(error);
      await new Promise((resolve) => setTimeout(resolve, backoffDelay(retries, 100, 5_000) * (0.5 + Math.random())));
      if (signal.aborted) throw error;
    }
  }
}
