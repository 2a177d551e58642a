/** Lists the open runs with what a dry run needs to know of each. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { isDropped } from './owners.ts';
import type { JournalQuery } from './query-schemas.ts';
import type { Declared } from './rows/change.ts';
import { parked, paused } from './rows/holds.ts';
import { messageMark } from './rows/message.ts';
import { hasSentInput, isOutOfQueue, type Run, readRun } from './rows/run.ts';
import { halted, open } from './rows/tables.ts';

const maxPageBytes = 64 * 1024;
/** A page of runs also ends after this many rows, even if it is still empty. */
export const maxPageRows = 1_000;

/** Returns one page, newest first. Runs that are being undone need no code that fits, and are left out. */
export function pageOfOpenRuns(
  rows: RowReader,
  { phaseOf }: Declared,
  query: JournalQuery & { kind: 'journal.open' },
): Value {
  const { only, after = Number.MAX_SAFE_INTEGER } = query;
  const numbers =
    only === 'stuck'
      ? rows.range(halted, ['stuck'], { after: ['stuck', after], reverse: true }).map(([[, number]]) => number)
      : rows.range(open, [], { after: [after], reverse: true }).map(([[number]]) => number);
  const runs: Value[] = [];
  let [room, rowsLeft] = [maxPageBytes, maxPageRows];
  for (const number of numbers) {
    const run = readRun(rows, number) as Run;
    const { id, workflow, version, subject, agent, settled, token } = run;
    const { holds } = phaseOf(run);
    const isWanted = only === 'parked' ? holds.includes(parked) : only === undefined || !holds.includes(paused);
    if (isWanted && run.undoing === undefined && !isDropped(rows, run)) {
      const round = run.sender?.round;
      const hasBegun = token > 0 && !isOutOfQueue(run);
      runs.push({
        id,
        workflow,
        version,
        subject,
        agent,
        settled,
        hasBegun,
        ...(hasSentInput(run) && { workflow: workflow + messageMark, isMessage: true }),
        ...(round && { round }),
      });
      room -= 128 + Buffer.byteLength(id + workflow + (subject ?? '') + (agent ?? ''));
      if (round !== undefined) room -= encodeValue(round).length;
    }
    rowsLeft -= 3;
    if (room <= 0 || rowsLeft <= 0) return { runs, next: number };
  }
  return { runs, next: undefined };
}
