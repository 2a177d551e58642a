/** Answers the queries about pauses. */

import type { Value } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { findRun } from '../../../work/workflows/journal/rows/run.ts';
import type { PauseQuery, StoredPause } from './commands.ts';
import { pauseOf, pauseOfRun, pauses } from './rows.ts';

const maxPageBytes = 48 * 1024;

export function answerAboutPauses(rows: RowReader, query: PauseQuery): Value {
  if (query.kind === 'journal.pauses') return pageOfPauses(rows, query);
  if (query.of === 'agent') return { pause: pauseOf(rows, query.id), isAlone: false };
  const run = findRun(rows, query.id);
  return { pause: run && pauseOfRun(rows, run), isAlone: run?.isPaused === true };
}

function pageOfPauses(rows: RowReader, { of, prefix = '', after }: PauseQuery & { kind: 'journal.pauses' }): Value {
  const found: StoredPause[] = [];
  let room = maxPageBytes;
  for (const [, pause] of rows.range(
    pauses,
    [of],
    after === undefined ? { from: [of, prefix] } : { after: [of, after] },
  )) {
    if (!pause.target.startsWith(prefix)) break;
    found.push(pause);
    room -= Buffer.byteLength(JSON.stringify(pause));
    if (room <= 0) return { pauses: found, next: pause.target };
  }
  return { pauses: found };
}
