/** The holds of the core. A feature declares its own in its part of the journal. */

import { hasTimer } from '../../../../protocols/store/declare.ts';
import { forEver } from '../commands.ts';
import type { Hold } from './phase.ts';
import { type Run, readRun } from './run.ts';
import { doubts, entries, part, versionRanges } from './tables.ts';

export const parkedPrefix = 'parked ';
export const linePrefix = 'line ';

/** An owner could not continue the run, as when its code has changed. */
const stuck: Hold = {
  name: 'stuck',
  applies: (run) => run.refusal !== undefined,
  denies: 'assignment',
  keepsAside: true,
  shownAs: 'stuck',
  end: {
    by: 'a resume or a rerun, for which its journal has the reason',
    isInPlace: ({ number, refusal = 0 }, rows) => rows.get(entries, [number, part.entry, refusal])?.[0] === 'refused',
  },
};

export const paused: Hold = {
  name: 'paused',
  applies: (run) => run.isPaused,
  denies: 'steps',
  keepsOwner: true,
  shownAs: 'paused',
  end: {
    by: "a resume, if the journal's last word on the run itself is a pause",
    isInPlace: ({ number }, rows) =>
      rows
        .range(entries, [number, part.entry], { reverse: true })
        .find(([, [kind, , , name]]) => name === undefined && ['pause', 'resume', 'cancel'].includes(kind))?.[1][0] ===
      'pause',
  },
};

/** A rerun lacks some of the outcomes that it reuses (`deferred-work.ts`). */
const copying: Hold = {
  name: 'copying',
  applies: (run) => run.copying !== undefined,
  denies: 'assignment',
  shownAs: 'waiting',
  end: {
    by: 'a deadline that copies the rest from its original',
    isInPlace: ({ number, source = 0 }, rows) =>
      (readRun(rows, source)?.copiers ?? 0) > 0 && hasTimer(rows, 'journal', number),
  },
};

/** One of the run's locks is in doubt after a restore (`doubts.ts`). */
export const suspended: Hold = {
  name: 'suspended',
  applies: (run) => run.isSuspended,
  denies: 'assignment',
  shownAs: 'running',
  end: {
    by: 'the answer for a lock in doubt',
    isInPlace: ({ number }, rows) => rows.first(doubts, [number]) !== undefined,
  },
};

/** The run only waits, so it takes no memory, and its agent can sleep. */
export const parked: Hold = {
  name: 'parked',
  applies: (run) => run.parkedUntil !== undefined,
  denies: 'owner',
  keepsAside: true,
  shownAs: 'running',
  end: {
    by: 'its timer, or else its next signal',
    isInPlace: ({ number, parkedUntil }, rows) =>
      parkedUntil === forEver || hasTimer(rows, 'journal', parkedPrefix + number, parkedUntil),
  },
};

/** All workers that serve the run are full (`lines.ts`). */
const inLine: Hold = {
  name: 'inLine',
  applies: (run) => run.isInLine,
  denies: 'room',
  shownAs: 'running',
  end: {
    by: 'a worker that gets room, or a deadline that goes on with the line',
    isInPlace: ({ workflow, agent }: Run, rows) =>
      agent === undefined &&
      (rows.first(versionRanges, [workflow]) !== undefined || hasTimer(rows, 'journal', linePrefix + workflow)),
  },
};

export const coreHolds: readonly Hold[] = [stuck, paused, copying, suspended, parked, inLine];
