/** What the validators store about paused kinds, agents and workflows. */

import { type RowReader, table } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { runField } from '../../../work/workflows/journal/rows/fields.ts';
import { agentOf, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { type Sort, type StoredPause, sortOf, type Target } from './commands.ts';

export const pauses = table<[sort: Sort, target: string], StoredPause>('journal.pause');
/** The `holderOf` the pause that holds a run. `Run.isPaused` is only for a pause of the run itself. */
export const heldBy = runField<string | undefined>(80, undefined);
/** The open runs by `heldBy`. */
export const held = table<[holder: string, run: number]>('journal.held');
/** The last key of `owned` that the sweep has visited, and whether it must then begin again. */
export const pauseSweep = table<[], { after: [owner: string, token: number]; repeats: boolean }>('journal.sweep');

export const sweepPrefix = 'pausing ';
export const releasePrefix = 'unpausing ';

/** Returns the pause of an agent, or else that of its kind. */
export function pauseOf(rows: RowReader, agent: string | undefined): StoredPause | undefined {
  if (agent === undefined || rows.first(pauses, []) === undefined) return undefined;
  const pause = rows.get(pauses, ['agent', agent]) ?? rows.get(pauses, ['kind', kindAbove(agent)]);
  return pause?.isPaused ? pause : undefined;
}

/** Returns the pause that covers a run: that of its agent or kind, or else that of its workflow. */
export function pauseOfRun(rows: RowReader, run: Run): StoredPause | undefined {
  if (run.agent !== undefined) return pauseOf(rows, run.agent);
  const pause = pauseOf(rows, agentOf(run)) ?? rows.get(pauses, ['workflow', run.workflow]);
  return pause?.isPaused ? pause : undefined;
}

/** Names a target in one string. That of a workflow begins with a slash, unlike any kind or agent. */
export const holderOf = ({ target, of }: Target): string => (of === undefined ? target : `/${target}`);

/** Returns the row of a `holderOf`. */
export const pauseNamed = (rows: RowReader, holder: string): StoredPause | undefined =>
  (holder.startsWith('/') ? rows.get(pauses, ['workflow', holder.slice(1)]) : undefined) ??
  rows.get(pauses, [sortOf({ target: holder }), holder]);
