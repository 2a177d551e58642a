/** Which simulated process is running. The operator's own code runs in none, and may only read the time. */
import type { OsProcess, World } from './world.ts';

/** The world of the present run. */
export const present: { world?: World } = {};

export function current(): OsProcess {
  const process = present.world?.running.getStore();
  if (process === undefined) throw new Error('Only a simulated process may use its machine.');
  return process;
}
