/** Which simulated process is running. The operator's own code runs in none, and may only read the time. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { OsProcess, World } from './world.ts';

export const running = new AsyncLocalStorage<OsProcess | undefined>();
/** The world of the present run. */
export const present: { world?: World } = {};

export function current(): OsProcess {
  const process = running.getStore();
  if (process === undefined) throw new Error('Only a simulated process may use its machine.');
  return process;
}
