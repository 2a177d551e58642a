import { readFileSync } from 'node:fs';

/**
 * Returns the processor seconds that this process has used, with those of its children that have ended.
 * Only Linux reports the children.
 */
export function processorSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6 + childSeconds();
}

/** Returns the processor seconds of the children that have ended: `cutime` and `cstime` of proc_pid_stat(5). */
export function childSeconds(): number {
  if (process.platform !== 'linux') return 0;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  // The name of the program may contain spaces, so the fields are counted from its end.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticksPerSecond = 100;
  return (Number(fields[13]) + Number(fields[14])) / ticksPerSecond;
}
