/** The processor time of idle processes, measured in the same way for both systems. */
import { setTimeout as delay } from 'node:timers/promises';
import { quantile } from '../harness.ts';

const windows = 5;
/** Long enough for each periodic task of a node to run in most windows. */
const windowMs = 6_000;

/**
 * Returns the percentage of a core that all processes use together. `cpuMs` reads the processor time of each.
 * A process counts with its median window, because a runtime compacts its heap once, some time after the work ends.
 */
export async function idleCpuPercent(cpuMs: () => readonly number[] | Promise<readonly number[]>): Promise<number> {
  const shares: number[][] = [];
  let before = { cpu: await cpuMs(), at: performance.now() };
  for (let window = 0; window < windows; window++) {
    await delay(windowMs);
    const now = { cpu: await cpuMs(), at: performance.now() };
    shares.push(now.cpu.map((ms, index) => (ms - (before.cpu[index] as number)) / (now.at - before.at)));
    before = now;
  }
  const sharesOf = (index: number): number[] => shares.map((window) => window[index] as number);
  return 100 * before.cpu.reduce((sum, _, index) => sum + (quantile(sharesOf(index), 0.5) as number), 0);
}
