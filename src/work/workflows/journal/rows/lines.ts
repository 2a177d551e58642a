/**
 * The runs that wait until a worker has room. Each version of a workflow has a *line*, in which subjects take turns:
 * a run's place is the one after the last run of its subject, or else at the front.
 *
 * Invariant: all workers that serve the first run of a line are full, or a deadline is due that goes on with the line.
 */
import type { RowReader } from '../../../../protocols/store/declare.ts';
import type { Change } from './change.ts';
import type { Run } from './run.ts';
import { lines, places } from './tables.ts';

/** The most lines of one workflow that are looked at. */
const maxLines = 64;

export interface First {
  readonly version: number;
  readonly place: number;
  readonly number: number;
}

/** Returns the first run of each line of a workflow, in the order of their places. */
export function firstsOf(rows: RowReader, workflow: string): First[] {
  const firsts: First[] = [];
  let found = rows.first(lines, [workflow]);
  while (found !== undefined && firsts.length < maxLines) {
    const [[, version, place, number]] = found;
    firsts.push({ version, place, number });
    found = rows.first(lines, [workflow], { after: [workflow, version] });
  }
  return firsts.sort((a, b) => a.place - b.place || a.number - b.number);
}

export const hasLine = (rows: RowReader, workflow: string): boolean => rows.first(lines, [workflow]) !== undefined;

export function joinLine(change: Change, run: Run, where: 'front' | 'back'): void {
  const { rows, runs } = change;
  runs.save();
  const front = firstsOf(rows, run.workflow)[0]?.place ?? 0;
  const last = rows.first(places, [run.workflow, run.subject ?? ''], { reverse: true })?.[0][2];
  if (where === 'front') run.place = front;
  // A run keeps the place that it had before a time without workers.
  else run.place ??= (last ?? front) + 1;
  run.isInLine = true;
  runs.saveOne(run);
  change.lines.add(run.workflow);
}
