/** Format 9 has no index of failed runs. The move to a later format builds it, in portions. */

import type { NodeId } from '../base/identity/node-id.ts';
import type { Follows, RowContext, RowDeadline } from '../protocols/store/declare.ts';
import { JournalReducer } from '../work/workflows/journal/reducer.ts';
import type { Declared } from '../work/workflows/journal/rows/change.ts';
import { indexFailure, unindexedBelow } from '../work/workflows/journal/rows/failures.ts';
import { isKeptFailure } from '../work/workflows/journal/rows/run.ts';
import { allRuns } from '../work/workflows/journal/rows/walks.ts';
import { journalRules } from '../work/workflows/journal/rules.ts';

const timerKey = 'index failures';
/** At this pace, a million runs take a few minutes, and calls go on meanwhile. */
const [portionRuns, pauseMs] = [256, 50];
const payer = { node: '' as NodeId, name: '' };

export class ConvertingJournalReducer extends JournalReducer {
  upgraded(before: Follows, context: RowContext): void {
    if (context.follows(journalRules.failureIndex) && !before(journalRules.failureIndex))
      indexSome(this.declared, context);
  }

  override expire(deadline: RowDeadline, context: RowContext): void {
    if (deadline.key === timerKey) indexSome(this.declared, context);
    else super.expire(deadline, context);
  }
}

function indexSome({ pack }: Declared, context: RowContext): void {
  const { rows, time } = context;
  const after = rows.get(unindexedBelow, []) ?? Number.MAX_SAFE_INTEGER;
  const portion = allRuns(rows, { after, reverse: true }).take(portionRuns).toArray();
  for (const [, run] of portion) if (run !== undefined && isKeptFailure(run)) indexFailure(rows, run, pack(run));
  const [last] = portion[portionRuns - 1] ?? [];
  if (last === undefined) rows.delete(unindexedBelow, []);
  else {
    rows.put(unindexedBelow, [], last, payer);
    context.schedule({ at: time + pauseMs, key: timerKey, kind: 'timer' }, payer);
  }
}
