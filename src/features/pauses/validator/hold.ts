/** The hold of a run whose agent or kind is paused. */

import { hasTimer } from '../../../protocols/store/declare.ts';
import { runTopic } from '../../../work/workflows/journal/commands.ts';
import { assign, tellOwner } from '../../../work/workflows/journal/owners.ts';
import { refused } from '../../../work/workflows/journal/refusals.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { add } from '../../../work/workflows/journal/rows/entries.ts';
import { agentOf, hasStopped, type Run } from '../../../work/workflows/journal/rows/run.ts';
import { sortOf } from './commands.ts';
import { held, heldBy, pauseOf, pauses, releasePrefix } from './rows.ts';

export const agentPaused = {
  name: 'agentPaused',
  applies: (run) => heldBy.of(run) !== undefined,
  denies: 'owner',
  // The owner finishes the step that it has begun.
  keepsOwner: true,
  shownAs: 'paused',
  end: {
    by: 'an unpause, or the deadline that releases the runs after one',
    isInPlace(run, rows) {
      const target = heldBy.of(run) as string;
      return rows.get(pauses, [sortOf(target), target])?.isPaused || hasTimer(rows, 'journal', releasePrefix + target);
    },
  },
  follow(change, run) {
    // A run that is being undone is never held.
    if (hasStopped(run)) setHeld(change, run, undefined);
    else if (heldBy.of(run) === undefined) setHeld(change, run, pauseOf(change.rows, agentOf(run))?.target);
  },
  covers: (rows, agent) => pauseOf(rows, agent) !== undefined,
  refusalOfResume: ({ rows }, run) =>
    heldBy.of(run) !== undefined && pauseOf(rows, agentOf(run)) !== undefined
      ? refused('CONFLICT', { id: run.id, reason: 'agent-paused' })
      : undefined,
  index: { table: held, nameOf: heldBy.of },
} satisfies JournalPart['hold'];

/** Lets a run go on after the pause that held it, unless another one covers it. */
export function releaseHeld(change: Change, run: Run): void {
  setHeld(change, run, pauseOf(change.rows, agentOf(run))?.target);
  if (heldBy.of(run) === undefined && run.owner === undefined) assign(change, run);
}

function setHeld(change: Change, run: Run, target: string | undefined): void {
  const beginsOrEnds = (heldBy.of(run) === undefined) !== (target === undefined);
  heldBy.set(run, target);
  if (!beginsOrEnds || run.ended !== undefined) return;
  run.isInLine = false;
  noteHold(change, run);
  if (run.owner !== undefined) tellOwner(change, run);
  change.context.emit(runTopic(run.id), true);
}

/** A cancellation ends the hold. The `resume` entry of a held run is followed by a `pause`, so that its owner stays put. */
export function onControl(change: Change, run: Run, what: string): void {
  if (what === 'cancel') heldBy.set(run, undefined);
  else if (heldBy.of(run) !== undefined) noteHold(change, run);
}

/**
 * Adds a `pause` or `resume` to the journal, because owners of every release obey the last such entry. None is added if
 * the run has not begun, or is itself paused.
 */
function noteHold({ rows, date }: Change, run: Run): void {
  if (run.isPaused || run.length === 1) return;
  add(rows, run, {
    kind: heldBy.of(run) === undefined ? 'resume' : 'pause',
    at: date,
    node: run.starter,
    name: 'agent',
  });
}
