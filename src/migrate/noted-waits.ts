/** Format 10 does not list noted waits by agent. The move to a later format reads the open runs for that, in portions. */

import type { NodeId } from '../base/identity/node-id.ts';
import type { Follows, RowContext, RowDeadline } from '../protocols/store/declare.ts';
import { workRules } from '../work/rules.ts';
import { followNotes, unlistedAfter } from '../work/workflows/journal/noted-waits.ts';
import type { JournalWaits } from '../work/workflows/journal/rows/change.ts';
import { type Run, readRun } from '../work/workflows/journal/rows/run.ts';
import { entries, open, part } from '../work/workflows/journal/rows/tables.ts';
import { ConvertingJournalReducer } from './failure-index.ts';

const timerKey = 'list notes';
const [portionRows, pauseMs] = [256, 50];
const payer = { node: '' as NodeId, name: '' };

export class ListingJournalReducer extends ConvertingJournalReducer {
  override upgraded(before: Follows, context: RowContext): void {
    super.upgraded(before, context);
    if (context.follows(workRules.awaitedAgents) && !before(workRules.awaitedAgents))
      listSome(this.declared.waits, context);
  }

  override expire(deadline: RowDeadline, context: RowContext): void {
    if (deadline.key === timerKey) listSome(this.declared.waits, context);
    else super.expire(deadline, context);
  }
}

function listSome(waits: JournalWaits, { rows, time, schedule }: RowContext): void {
  const [lastRun, lastIndex] = rows.get(unlistedAfter, []) ?? [0, 0];
  let left = portionRows;
  for (const [[number]] of rows.range(open, [], { from: [lastRun] })) {
    const run = readRun(rows, number) as Run;
    let index = number === lastRun ? lastIndex : 0;
    const unread =
      run.notes === 0 ? [] : rows.range(entries, [number, part.entry], { after: [number, part.entry, index] });
    for (const [key, [kind, , , name, call]] of unread) {
      if (kind === 'began') followNotes(rows, waits, run, { kind, name, call });
      index = key[2];
      left -= 1;
      if (left <= 0) break;
    }
    left -= 1;
    if (left > 0) continue;
    rows.put(unlistedAfter, [], [number, index], payer);
    schedule({ at: time + pauseMs, key: timerKey, kind: 'timer' }, payer);
    return;
  }
  rows.delete(unlistedAfter, []);
}
