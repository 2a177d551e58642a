/** The runs that clients are executing for this process. What a request that names one asks for joins its chain. */

import type { Principal } from '../../base/access/access.ts';
import { askerScope, type RunScope, runScope } from '../../base/run-scope.ts';
import { option, text } from '../field.ts';

const open = new Map<string, RunScope>();

/** A name has its client's subject, so that no client can join the chain of a run that another serves. */
const nameOf = (client: Principal | undefined, run: string): string => JSON.stringify([client?.subject, run]);

/** Call it in the code of a run, and dispose of the result when its client has stopped working on it. */
export function openRun(client: Principal | undefined, run: string): Disposable {
  const name = nameOf(client, run);
  const place = runScope.getStore();
  if (place !== undefined) open.set(name, place);
  // A replay may have opened the run again.
  return { [Symbol.dispose]: () => void (open.get(name) === place && open.delete(name)) };
}

export const askerField = option('--asked-by <run>', 'for a serving client: the run whose chain this continues', text);

/** Runs `work` in the chain of a run. If the client does not execute that run, the work begins its own chain. */
export function askedByRun<T>(run: string | undefined, client: Principal | undefined, work: () => T): T {
  const place = run === undefined ? undefined : open.get(nameOf(client, run));
  return place === undefined ? work() : askerScope.run(place, work);
}
