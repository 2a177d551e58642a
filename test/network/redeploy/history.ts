/**
 * What the programs on the hosts report, and the checker that judges it. The checker uses nothing of Quorate.
 * Times are milliseconds of the machine's monotonic clock, which all namespaces share.
 */

/** An acknowledged operation on a number that only rises: an agent's count, a counter, a lock's token, a variable. */
export interface Rise {
  readonly type: 'write' | 'read';
  readonly series: string;
  readonly value: number;
  readonly began: number;
  readonly ended: number;
}

export type Fact =
  | Rise
  | { readonly type: 'hold'; readonly began: number; readonly ended: number }
  /** A task or a run was accepted, or its result was returned. */
  | { readonly type: 'accepted' | 'finished'; readonly job: string; readonly at: number }
  /** The handler of a task, or a step of a run, began. Steps count from 0. */
  | { readonly type: 'work'; readonly job: string; readonly step: number; readonly at: number }
  /** The jobs that the mesh listed as done. */
  | { readonly type: 'audit'; readonly done: readonly string[] }
  | { readonly type: 'failed'; readonly series: string; readonly error: string };

/** Returns what was acknowledged and then lost or contradicted. Every accepted job must be in the last audit. */
export function lossesIn(facts: readonly Fact[]): string[] {
  const rises = facts.filter((fact) => fact.type === 'write' || fact.type === 'read') as Rise[];
  const bySeries = Map.groupBy(rises, ({ series }) => series);
  return [...[...bySeries.values()].flatMap(fallsIn), ...overlapsIn(facts), ...lostJobsIn(facts)];
}

/** A write must exceed, and a read must reach, each value that was acknowledged before it began. */
function fallsIn(rises: readonly Rise[]): string[] {
  const losses: string[] = [];
  const byEnd = rises.toSorted((a, b) => a.ended - b.ended);
  const written = new Set<number>();
  let [next, highest] = [0, Number.NEGATIVE_INFINITY];
  for (const { type, series, value, began } of rises.toSorted((a, b) => a.began - b.began)) {
    for (; next < byEnd.length && (byEnd[next] as Rise).ended < began; next++) {
      highest = Math.max(highest, (byEnd[next] as Rise).value);
    }
    if (type === 'write' && written.has(value)) losses.push(`${series}: ${value} was acknowledged twice`);
    else if (value < highest || (type === 'write' && value === highest)) {
      losses.push(`${series}: a ${type} gave ${value} after ${highest} was acknowledged`);
    }
    if (type === 'write') written.add(value);
  }
  return losses;
}

function overlapsIn(facts: readonly Fact[]): string[] {
  const holds = facts.filter((fact) => fact.type === 'hold').sort((a, b) => a.began - b.began);
  let heldUntil = Number.NEGATIVE_INFINITY;
  return holds.flatMap(({ began, ended }) => {
    const overlaps = began < heldUntil;
    heldUntil = Math.max(heldUntil, ended);
    return overlaps ? ['lock: two holds overlapped'] : [];
  });
}

function lostJobsIn(facts: readonly Fact[]): string[] {
  const done = new Set(facts.findLast((fact) => fact.type === 'audit')?.done);
  const ofJobs = facts.filter((fact) => 'job' in fact).sort((a, b) => a.at - b.at);
  return [...Map.groupBy(ofJobs, ({ job }) => job)].flatMap(([job, events]) => {
    // A step may run again until its result is stored. The next step, or the job's result, shows that it is.
    let reached = 0;
    for (const event of events) {
      if (event.type === 'finished') reached = Number.POSITIVE_INFINITY;
      if (event.type !== 'work') continue;
      if (event.step < reached) return [`${job}: finished work ran again`];
      reached = event.step;
    }
    return events.some(({ type }) => type === 'accepted') && !done.has(job) ? [`${job}: accepted, and not done`] : [];
  });
}
