/** What processes have cost so far. Needs Linux. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';

export type Usage = Readonly<Record<'cpuMs' | 'readKB' | 'writtenKB' | 'rssMB', number>>;

/** Linux reports processor time in hundredths of a second. */
const tickMs = 10;

export function usageOf(processes: readonly ChildProcess[]): Usage {
  const sums = { cpuMs: 0, readKB: 0, writtenKB: 0, rssMB: 0 };
  for (const { pid } of processes) {
    const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, 'utf8');
    const [userTicks, systemTicks] = read('stat')
      .replace(/^.*\) /, '')
      .split(' ')
      .slice(11);
    sums.cpuMs += (Number(userTicks) + Number(systemTicks)) * tickMs;
    sums.readKB += Number(/^rchar: (\d+)/m.exec(read('io'))?.[1]) / 1e3;
    sums.writtenKB += Number(/^wchar: (\d+)/m.exec(read('io'))?.[1]) / 1e3;
    sums.rssMB += (Number(/^VmRSS:\s+(\d+)/m.exec(read('status'))?.[1]) * 1_024) / 1e6;
  }
  return sums;
}
