/** Turns the rounds of one job into figures, and names them. */
import assert from 'node:assert/strict';
import { camelCase, type Figures, medianAndRange, quantile } from '../harness.ts';
import type { Costs, Round } from './deployment.ts';
import type { JobName } from './jobs.ts';

/** The numbers of callers, and their words in the names of figures. */
export const crowds = { 1: 'lone', 16: 'sixteen', 64: 'sixtyFour' } as const;
export type Crowd = keyof typeof crowds;

/** The figures that the targets name. They are in every result, as null if they were not measured. */
export const mainFigures = [
  'loneMs',
  'restateLoneMs',
  'stepsLoneMs',
  'restateStepsLoneMs',
  'sixteenMs',
  'restateSixteenMs',
  'callsPerSec',
  'eagerCallsPerSec',
  'restateCallsPerSec',
  'coldLoneMs',
  'callCpuMs',
  'clientCpuMs',
  'coldCpuMs',
] as const;

/** A cost covers all rounds. A median would hide checkpoints and compactions. */
function perCall(rounds: readonly Round[], cost: keyof Costs): number | null {
  let [used, calls] = [0, 0];
  for (const { times, before, after } of rounds) {
    if (before[cost] === null || after[cost] === null) return null;
    used += after[cost] - before[cost];
    calls += times.length;
  }
  return used / calls;
}

/** `prefix` names the disk and the system. */
export function figuresOf(prefix: string, job: JobName, callers: Crowd, rounds: readonly Round[]): Figures {
  const nameOf = (...words: string[]): string => camelCase(prefix, job === 'action' ? '' : job, ...words);
  const crowd = crowds[callers];
  const medians = rounds.map(({ times }) => quantile(times, 0.5));
  const rates = rounds.map(({ times, ms }) => (times.length * 1_000) / ms);
  const allTimes = rounds.flatMap(({ times }) => times);
  const [syncs, bytes] = [perCall(rounds, 'syncs'), perCall(rounds, 'bytes')];
  if (callers === 1) {
    // A system that synced in a way that the model does not see would seem fast.
    assert.ok((syncs ?? 2) >= 2, `${nameOf('loneMs')}: the model saw ${syncs} syncs for a call that two nodes store.`);
  }
  const costOf = (unit: string): string =>
    callers === 64 ? nameOf(job === 'action' ? 'call' : '', unit) : nameOf(crowd, unit);
  return {
    ...medianAndRange(nameOf(crowd, 'ms'), medians),
    [nameOf(crowd, 'p99Ms')]: quantile(allTimes, 0.99),
    ...(callers > 1 && medianAndRange(nameOf(callers === 64 ? '' : crowd, 'callsPerSec'), rates)),
    [costOf('cpuMs')]: perCall(rounds, 'cpuMs'),
    ...(syncs !== null && { [costOf('syncs')]: syncs }),
    ...(bytes !== null && { [costOf('sentKB')]: bytes / 1e3 }),
  };
}
