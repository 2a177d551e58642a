/** Deletes the ended runs of one home, and reports what that means for messages and idempotency keys. */

import type { CleanupOptions, CleanupReport, RunTally } from '../../../base/cleanup.ts';
import { accepted } from '../journal/refusals.ts';
import type { Head } from '../journal/replies.ts';
import type { HandleParts } from './run-handle.ts';

/**
 * Runs of one workflow that `workflows delete --ended` names as spared, dismissed or freed. It counts the others.
 * @limit Workflows
 */
const maxNamedRuns = 1_000;

/** Returns whether a deletion that does not name a run must spare it. */
export const isProtected = (use: Head['keptFor'], { keepKeys, includeOwed }: CleanupOptions): boolean =>
  use === 'dependent' || (use === 'debt' && !includeOwed) || (use === 'key' && keepKeys === true);

export async function cleanUp(
  { store, reader }: HandleParts,
  options: CleanupOptions,
  report: CleanupReport,
): Promise<void> {
  const { workflow, keepKeys, includeOwed, ...waiting } = options;
  const { client } = store;
  const cleanOne = async (head: Head): Promise<void> => {
    const use = head.keptFor;
    const stays = isProtected(use, { keepKeys, includeOwed });
    if (stays && use === 'debt') add(report.spared, head);
    else if (stays) report.kept += 1;
    else {
      const answer = await client.submit({ kind: 'journal.delete', id: head.id }, waiting);
      if (answer.ok) {
        report.deleted += 1;
        if (use !== undefined) add(use === 'debt' ? report.dismissed : report.freedKeys, head);
      } else if (answer.code === 'NOT_PERMITTED') report.kept += 1;
      // A run's retention may have ended meanwhile.
      else if (answer.code !== 'NOT_FOUND') accepted(answer);
    }
  };
  for await (const heads of reader.pages({ workflow, open: false }, waiting)) await Promise.all(heads.map(cleanOne));
}

function add(tallies: RunTally[], { id, workflow }: Head): void {
  const tally = tallies.find((one) => one.workflow === workflow);
  if (tally === undefined) tallies.push({ workflow, count: 1, ids: [id] });
  else {
    tally.count += 1;
    if (tally.ids.length < maxNamedRuns) tally.ids.push(id);
  }
}
