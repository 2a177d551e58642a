/** The hold of a run whose agent, kind or workflow is paused. */

import { hasTimer } from '../../../protocols/store/declare.ts';
import { runTopic } from '../../../work/workflows/journal/commands.ts';
import { assign, tellOwner } from '../../../work/workflows/journal/owners.ts';
import { refused } from '../../../work/workflows/journal/refusals.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { add } from '../../../work/workflows/journal/rows/entries.ts';
import { hasStopped, type Run } from '../../../work/workflows/journal/rows/run.ts';
import type { StoredPause } from './commands.ts';
import { held, heldBy, holderOf, pauseNamed, pauseOf, pauseOfRun, releasePrefix } from './rows.ts';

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
      const holder = heldBy.of(run) as string;
      return pauseNamed(rows, holder)?.isPaused || hasTimer(rows, 'journal', releasePrefix + holder);
    },
  },
  follow(change, run) {
    // A run that is being undone is never held.
    if (hasStopped(run)) setHeld(change, run, undefined);
    else if (heldBy.of(run) === undefined) setHeld(change, run, pauseOfRun(change.rows, run));
  },
  covers: (rows, agent) => pauseOf(rows, agent) !== undefined,
  refusalOfResume({ rows }, run) {
    const pause = heldBy.of(run) === undefined ? undefined : pauseOfRun(rows, run);
    return pause && refused('CONFLICT', { id: run.id, reason: pause.of ? 'workflow-paused' : 'agent-paused' });
  },
  index: { table: held, nameOf: heldBy.of },
} satisfies JournalPart['hold'];

/** Lets a run go on after the pause that held it, unless another one covers it. */
export function releaseHeld(change: Change, run: Run): void {
  setHeld(change, run, pauseOfRun(change.rows, run));
  if (heldBy.of(run) === undefined && run.owner === undefined) assign(change, run);
}

function setHeld(change: Change, run: Run, pause: StoredPause | undefined): void {
  const before = heldBy.of(run);
  const beginsOrEnds = (before === undefined) !== (pause === undefined);
  heldBy.set(run, pause && holderOf(pause));
  if (!beginsOrEnds || run.ended !== undefined) return;
  run.isInLine = false;
  noteHold(change, run, before);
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
function noteHold({ rows, date }: Change, run: Run, former = ''): void {
  if (run.isPaused || run.length === 1) return;
  const holder = heldBy.of(run);
  add(rows, run, {
    kind: holder === undefined ? 'resume' : 'pause',
    at: date,
    node: run.starter,
    name: pauseNamed(rows, holder ?? former)?.of ?? 'agent',
  });
}
