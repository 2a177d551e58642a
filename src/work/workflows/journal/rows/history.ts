/**
 * The kept runs of an agent, a subject or a chain, newest first. Each number comes with its run, or without one if it was only a
 * candidate (`packed-index.ts`). So a caller can bound its work, and go on after the last number that it has seen.
 */

import type { RowReader } from '../../../../protocols/store/declare.ts';
import { runsOfAgent } from '../../../holds.ts';
import { candidatesUnder } from './packed-index.ts';
import { hashInIndex, type IndexedBy, indexedBy, type Run, readRun } from './run.ts';
import { bySubject } from './tables.ts';

const plainIndexes = { agent: runsOfAgent, requester: bySubject };

export function* historyOf(
  rows: RowReader,
  by: Exclude<IndexedBy, 'id'>,
  owner: string,
  before = Number.MAX_SAFE_INTEGER,
): Generator<readonly [number: number, run: Run | undefined], undefined> {
  for (const number of candidatesUnder(rows, hashInIndex(by, owner), before)) {
    const run = readRun(rows, number);
    yield [number, run !== undefined && !run.isForgotten && indexedBy[by](run) === owner ? run : undefined];
  }
  // The other runs of a subject have shares of their own, which the store lists. Only packed runs have an origin.
  if (by === 'subject' || by === 'origin') return;
  // A run in a plain index is older than all in the packed one.
  for (const [[, number]] of rows.range(plainIndexes[by], [owner], { after: [owner, before], reverse: true }))
    yield [number, readRun(rows, number)];
}
