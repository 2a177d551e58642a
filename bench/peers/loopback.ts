/** Restate asks GitHub for its newest release at each start, and has no option against that. So it gets no network. */
import { spawnSync } from 'node:child_process';
import { networkInterfaces } from 'node:os';

/** Holds the id of the process that has moved, so that no other process takes the network for its own. */
const mark = 'BENCH_OWN_NETWORK';

export const hasOnlyLoopback = (): boolean =>
  Object.values(networkInterfaces()).every((addresses) => addresses?.every(({ internal }) => internal));

/**
 * Starts this program again in a new network that has only loopback, and returns true there. Returns false if that is
 * impossible. The process stays the same, so signals still reach it.
 */
export function moveToOwnNetwork(): boolean {
  if (process.env[mark] === String(process.pid)) return true;
  const user = process.getuid?.() === 0 ? [] : ['--map-current-user', '--keep-caps'];
  const inside = [...user, '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  if (spawnSync('unshare', [...inside, 'true']).status !== 0) return false;
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.execve?.('/usr/bin/env', ['env', `${mark}=${process.pid}`, 'unshare', ...inside, ...program], process.env);
  return false;
}

/** Moves to a network that has only loopback, unless that is needless or impossible. */
export function moveToLoopback(): void {
  if (!hasOnlyLoopback()) moveToOwnNetwork();
}
