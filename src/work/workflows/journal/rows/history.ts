/**
 * The kept runs of an agent or a subject, newest first. Each number comes with its run, or without one if it was only a
 * candidate (`packed-index.ts`). So a caller can bound its work, and go on after the last number that it has seen.
 */

import type { RowReader } from '../../../../protocols/store/declare.ts';
import { runsOfAgent } from '../../../holds.ts';
import { candidatesUnder } from './packed-index.ts';
import { hashInIndex, type IndexedBy, indexedBy, type Run, readRun } from './run.ts';
import { bySubject } from './tables.ts';

type History = Generator<readonly [number: number, run: Run | undefined], undefined>;

const plainIndexes = { agent: runsOfAgent, requester: bySubject };

export function* packedHistoryOf(rows: RowReader, by: IndexedBy, value: string, before: number): History {
  for (const number of candidatesUnder(rows, hashInIndex(by, value), before)) {
    const run = readRun(rows, number);
    yield [number, run !== undefined && !run.isForgotten && by.of(run) === value ? run : undefined];
  }
}

export function* historyOf(
  rows: RowReader,
  by: 'agent' | 'subject' | 'requester',
  owner: string,
  before = Number.MAX_SAFE_INTEGER,
): History {
  yield* packedHistoryOf(rows, indexedBy[by], owner, before);
  // The other runs of a subject have shares of their own, which the store lists.
  if (by === 'subject') return;
  // A run in a plain index is older than all in the packed one.
  for (const [[, number]] of rows.range(plainIndexes[by], [owner], { after: [owner, before], reverse: true }))
    yield [number, readRun(rows, number)];
}
