/** A rerun takes the place of an original that has not succeeded, so those who know only the first id still reach it. */

import type { Change } from './rows/change.ts';
import type { Run } from './rows/run.ts';
import { journalRules } from './rules.ts';

/** Signals and approvals follow at most this many reruns of reruns. Beyond that, send them to the latest id. */
const maxRerunsFollowed = 100;

/** Returns the open run that has taken the place of an ended one, if any. */
export function successorOf({ runs, context }: Change, original: Run): Run | undefined {
  if (!context.follows(journalRules.successors)) return undefined;
  let run = original;
  for (
    let followed = 0;
    followed < maxRerunsFollowed && run.ended !== 'done' && run.rerunAs !== undefined;
    followed++
  ) {
    const next = runs.find(run.rerunAs);
    // The rerun may have been deleted, and its id given to another run.
    if (next?.rerunOf !== run.id || next.number < run.number) return undefined;
    if (next.ended === undefined) return next;
    run = next;
  }
  return undefined;
}
