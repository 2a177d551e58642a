/** Restate asks GitHub for its newest release at each start, and has no option against that. So it gets no network. */
import { spawnSync } from 'node:child_process';
import { networkInterfaces } from 'node:os';

export const hasOnlyLoopback = (): boolean =>
  Object.values(networkInterfaces()).every((addresses) => addresses?.every(({ internal }) => internal));

/** Runs this program again in a network that has only loopback, and exits. Returns if that is needless or impossible. */
export function moveToLoopback(): void {
  const user = process.getuid?.() === 0 ? [] : ['--map-current-user', '--keep-caps'];
  const inside = [...user, '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
  if (hasOnlyLoopback() || spawnSync('unshare', [...inside, 'true']).status !== 0) return;
  const program = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.exit(spawnSync('unshare', [...inside, ...program], { stdio: 'inherit' }).status ?? 1);
}
