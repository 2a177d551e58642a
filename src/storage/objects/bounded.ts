import { setMaxListeners } from 'node:events';
import { realClock } from '../../base/runtime/clock.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';

/** Runs `work` until `signal` aborts or `ms` have passed. Unlike `firstOf`, it leaves nothing on a long-lived signal. */
export async function bounded<T>(
  ms: number,
  signal: AbortSignal | undefined,
  late: () => Error,
  work: (ended: AbortSignal) => Promise<T>,
): Promise<T> {
  signal?.throwIfAborted();
  using deadline = new Deadline(realClock, ms, late);
  const abort = (): void => deadline.abort(signal?.reason);
  if (signal) setMaxListeners(0, signal);
  signal?.addEventListener('abort', abort);
  try {
    return await untilAborted(work(deadline.signal), deadline.signal);
  } finally {
    signal?.removeEventListener('abort', abort);
  }
}
