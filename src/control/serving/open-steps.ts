/**
 * The steps that clients are performing for this process. A request that names one runs as part of it, so it waits for
 * another home, and is remembered there, like the request of a step in TypeScript.
 */
import type { Principal } from '../../base/access/access.ts';
import { type RunScope, runScope } from '../../base/run-scope.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { pause, realClock } from '../../base/runtime/clock.ts';
import { option, text } from '../field.ts';
import type { OperationContext } from '../operation.ts';
import { returnMs } from './resuming.ts';

const firstPauseMs = 2;
const longestPauseMs = 200;

const places = new Map<string, RunScope | undefined>();

/** A name has its client's subject, so that no client can act in the step of another. */
const nameOf = (client: Principal | undefined, step: string): string => JSON.stringify([client?.subject, step]);

/** Call it in the attempt of a step, and dispose of the result at its end. */
export function openStep(client: Principal | undefined, run: string, key: string): Disposable {
  const name = nameOf(client, `${run} ${key}`);
  const place = runScope.getStore();
  places.set(name, place);
  return {
    [Symbol.dispose]() {
      // An attempt that has timed out may end after the next one has begun.
      if (places.get(name) === place) places.delete(name);
    },
  };
}

export const stepField = option('--in-step <name>', 'for a serving client: the step that sends this request', text);

interface Request {
  readonly inStep?: string | undefined;
  readonly timeoutMs?: number | undefined;
}

/**
 * Runs `work` as part of the request's step. The request may be here before that step is open, if the step is eager or
 * was kept from a lost session. If the step does not open in time, the request stands alone.
 */
export async function withinStep<T>(
  { inStep, timeoutMs = Number.POSITIVE_INFINITY }: Request,
  { client, signal }: OperationContext,
  work: () => Promise<T>,
): Promise<T> {
  if (inStep === undefined) return work();
  const name = nameOf(client, inStep);
  const lastAt = realClock.now() + Math.min(returnMs, timeoutMs / 2);
  for (let looks = 0; !places.has(name) && realClock.now() < lastAt; looks++)
    await pause(realClock, backoffDelay(looks, firstPauseMs, longestPauseMs), signal);
  const place = places.get(name);
  return place === undefined ? work() : runScope.run(place, work);
}
