/** Walks over runs in the order of their numbers, up or down. Lists and selections are made of these. */

import type { Value } from '../../../../base/value.ts';
import type { RowReader, Table } from '../../../../protocols/store/declare.ts';
import { type Run, readRun, unpackRun } from './run.ts';
import { beside, byWorkflow, halted, queued, runRows } from './tables.ts';

export interface Walk {
  /** The walk begins behind this number. */
  readonly after: number;
  /** The newest come first. */
  readonly reverse: boolean;
}

/** A number comes without its run if an index rules that out, and with the run's error if the index has it. */
export type Visit = readonly [number: number, run: Run | undefined, error?: Uint8Array | undefined];

/** The rows of an index that begin with a name. Their keys end with the number of a run. */
export type Section = readonly [index: Table<[name: string, run: number], unknown>, name: string];

export const owedSections = ['failed', 'cancelled'].map((state): Section => [halted, state]);

export const openSectionsOf = (agent: string): Section[] => [queued, beside].map((index) => [index, agent]);

/** Yields the runs of all these sections, each once. */
export function* runsIn(rows: RowReader, sections: readonly Section[], walk: Walk): Generator<Visit, void> {
  const { after, reverse } = walk;
  const cursors = sections.map(([index, name]) => {
    const rest = rows.range(index, [name], { after: [name, after], reverse }).map(([[, number]]) => number);
    return { rest, number: rest.next().value };
  });
  for (;;) {
    const numbers = cursors.flatMap(({ number }) => number ?? []);
    if (numbers.length === 0) return;
    const next = reverse ? Math.max(...numbers) : Math.min(...numbers);
    yield [next, readRun(rows, next)];
    for (const cursor of cursors) if (cursor.number === next) cursor.number = cursor.rest.next().value;
  }
}

export function* allRuns(rows: RowReader, { after, reverse }: Walk): Generator<Visit, void> {
  const behind = (number: number) => rows.first(runRows, [], { after: [number], reverse });
  for (let found = behind(after); found !== undefined; found = behind(found[0][0])) {
    const [[number], row] = found;
    // The last row of each run is its head.
    yield [number, reverse ? unpackRun(number, row as readonly Value[]) : readRun(rows, number)];
  }
}

/** Returns a number above those of all stored runs. No later run gets a lower one. */
export const endOfRuns = (rows: RowReader): number => (rows.first(runRows, [], { reverse: true })?.[0][0] ?? 0) + 1;

/** Yields the names of the workflows that have runs, and that begin with a prefix. */
export function* workflowNames(rows: RowReader, prefix: string, after = prefix): Generator<string, undefined> {
  const behind = (name: string) => rows.first(byWorkflow, [], { after: [name] })?.[0][0];
  for (let name = behind(after); name?.startsWith(prefix); name = behind(name)) yield name;
}
