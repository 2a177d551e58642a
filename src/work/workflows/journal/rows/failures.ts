/**
 * The index of failed runs. Each failure lies among the pages of many other runs, so its row here repeats its head and
 * its error. Counting failures then reads a few adjacent pages, and not one for each. Other runs pay nothing.
 */

import type { Value } from '../../../../base/value.ts';
import { type RowReader, type Rows, table } from '../../../../protocols/store/declare.ts';
import { payerOf, type Run } from './run.ts';
import { entries, part, results } from './tables.ts';

export const failures = table<[run: number], readonly [head: readonly Value[], error: Uint8Array | undefined]>(
  'journal.failure',
);
/** Present while the index is being built: it may lack the runs below this number. */
export const unindexedBelow = table<[], number>('journal.unindexed');

/** A larger error is not stored twice. */
const maxCopiedBytes = 2_048;

/** Returns the encoded error of a run that has failed. */
export function errorOf(rows: RowReader, { number, length, ended }: Run): Uint8Array | undefined {
  if (ended !== 'failed') return undefined;
  const stored = rows.get(entries, [number, part.entry, length - 1])?.[5];
  return typeof stored === 'number' ? rows.get(results, [number, part.result, length - 1]) : stored;
}

/** Call it whenever the head of a failed run is written. */
export function indexFailure(rows: Rows, run: Run, head: readonly Value[]): void {
  const error = errorOf(rows, run);
  const copy = error !== undefined && error.length <= maxCopiedBytes ? error : undefined;
  rows.put(failures, [run.number], [head, copy], payerOf(run));
}
