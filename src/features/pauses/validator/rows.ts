/** What the validators store about paused kinds and agents. */

import { type RowReader, table } from '../../../protocols/store/declare.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { runField } from '../../../work/workflows/journal/rows/fields.ts';
import type { StoredPause } from './commands.ts';

export const pauses = table<[sort: 'kind' | 'agent', target: string], StoredPause>('journal.pause');
/** The kind or agent whose pause holds a run. `Run.isPaused` is only for a pause of the run itself. */
export const heldBy = runField<string | undefined>(80, undefined);
/** The open runs by `heldBy`. */
export const held = table<[target: string, run: number]>('journal.held');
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
