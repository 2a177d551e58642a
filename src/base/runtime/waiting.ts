/** Waits that end on a signal or a timeout. They end only the wait: the work behind the promise continues. */
import { whenSettled } from '../catching.ts';
import type { Clock, Timer } from './clock.ts';

/** Waits for a promise, but rejects with the signal's reason when that aborts first. */
export function untilAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
    if (signal.aborted) onAbort();
  });
}

/** Waits for a promise for at most `ms`. Resolves with undefined on timeout. */
export async function within<T>(clock: Pick<Clock, 'after'>, ms: number, promise: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = clock.after(ms, () => late.resolve(undefined));
  try {
    return await Promise.race([promise, late.promise]);
  } finally {
    timer.cancel();
  }
}

/** How long cancelled work keeps its slot, in milliseconds. An estimate: longer than it takes to end a program. */
const heedMs = 5_000;

/** Resolves when the slot of `work` can be reused: when the work ends, or a grace period after `unwanted` aborts. */
export async function hasLeft(
  clock: Pick<Clock, 'after'>,
  work: Promise<unknown>,
  unwanted: AbortSignal,
): Promise<void> {
  const ended = whenSettled(work);
  await untilAborted(ended, unwanted).catch((error: unknown) => {
    if (error !== unwanted.reason) throw error;
    return within(clock, heedMs, ended);
  });
}

/** An AbortController that aborts after `ms` with the result of `reason`, unless it is disposed first. */
export class Deadline extends AbortController {
  readonly #timer: Timer | undefined;

  constructor(clock: Pick<Clock, 'after'>, ms: number, reason?: () => unknown) {
    super();
    this.#timer = ms === Number.POSITIVE_INFINITY ? undefined : clock.after(ms, () => this.abort(reason?.()));
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
  }
}

/** Returns a signal that aborts as soon as any of the given signals does. */
export function firstOf(...signals: readonly (AbortSignal | undefined)[]): AbortSignal {
  const given = signals.filter((signal) => signal !== undefined);
  return given.length === 1 ? (given[0] as AbortSignal) : AbortSignal.any(given);
}
