/**
 * The steps that clients are performing for this process. A request that names one runs as part of it, so it waits for
 * another home, and is remembered there, like the request of a step in TypeScript.
 */
import type { Principal } from '../../base/access/access.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import { type RunScope, runScope } from '../../base/run-scope.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import type { Mesh } from '../../node/mesh.ts';
import { option, text } from '../field.ts';
import type { OperationContext } from '../operation.ts';
import { returnMs } from './resuming.ts';
import type { Worker } from './worker.ts';

/** The most steps that are remembered before they open, and after their end. */
const maxRemembered = 4_096;

const open = new Map<string, RunScope | undefined>();
/** A request comes before its step if that is eager, or was kept from a lost session. */
const expected = new Map<string, PromiseWithResolvers<RunScope | undefined>>();
/** A request that its step has not awaited may come just after the end, and must not wait. */
const ended = new Map<string, true>();
/** The nodes whose mesh has had a home besides the root. Listing the homes for each request would be slow. */
const withHomes = new WeakSet<Mesh['access']>();

/** A name has its client's subject, so that no client can act in the step of another. */
const nameOf = (client: Principal | undefined, step: string): string => JSON.stringify([client?.subject, step]);

/** Call it in the attempt of a step, and dispose of the result at its end. */
export function openStep(worker: Pick<Worker, 'client' | 'isLost'>, run: string, key: string): Disposable {
  const name = nameOf(worker.client, `${run} ${key}`);
  const place = runScope.getStore();
  open.set(name, place);
  ended.delete(name);
  expected.get(name)?.resolve(place);
  expected.delete(name);
  return {
    [Symbol.dispose]() {
      // An attempt that has timed out may end after the next one has begun.
      if (open.get(name) !== place) return;
      open.delete(name);
      if (!worker.isLost) keepNewest(ended, name, true, maxRemembered);
    },
  };
}

export const stepField = option('--in-step <name>', 'for a serving client: the step that sends this request', text);

interface Request {
  /** The request goes across a link, which the list of homes does not show. */
  readonly isLinked?: boolean | undefined;
  readonly inStep?: string | undefined;
  readonly timeoutMs?: number | undefined;
}

/** Runs `work` as part of the request's step. If that step does not open in time, the request stands alone. */
export async function withinStep<T>(
  mesh: Mesh,
  { inStep, isLinked, timeoutMs = Number.POSITIVE_INFINITY }: Request,
  { client, signal }: Pick<OperationContext, 'client' | 'signal'>,
  work: () => Promise<T>,
): Promise<T> {
  if (inStep === undefined || !(isLinked || hasHomes(mesh))) return work();
  const name = nameOf(client, inStep);
  const patienceMs = Math.min(returnMs, timeoutMs / 2);
  const place = open.get(name) ?? (await within(realClock, patienceMs, untilAborted(whenOpen(name), signal)));
  return place === undefined ? work() : runScope.run(place, work);
}

async function whenOpen(name: string): Promise<RunScope | undefined> {
  if (ended.has(name)) return undefined;
  const opening = expected.get(name) ?? Promise.withResolvers();
  keepNewest(expected, name, opening, maxRemembered);
  return opening.promise;
}

function hasHomes({ access, homes }: Mesh): boolean {
  if (!withHomes.has(access) && homes.list().length > 1) withHomes.add(access);
  return withHomes.has(access);
}
