/**
 * Which simulated process is running. Each event belongs to one process, and all promises settle before the next event,
 * so one variable is enough.
 */
import type { OsProcess } from './world.ts';

let running: OsProcess | undefined;

export function enter(process: OsProcess | undefined): void {
  running = process;
}

export function current(): OsProcess {
  if (running === undefined) throw new Error('Only a simulated process may use its machine.');
  return running;
}
