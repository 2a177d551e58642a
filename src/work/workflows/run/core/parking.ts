/** Decides whether an execution can leave memory, and what must bring its run back. */

import { encodeValue } from '../../../../base/encoding/codec.ts';
import type { StuckReason } from '../../failures.ts';
import { forEver, maxAwaited, pollMs, type Written } from '../../journal/commands.ts';
import { isHalted, isLevel, type RunState } from './state.ts';

/** What the driver is doing at one moment. */
export interface Activity {
  /** The code is reacting, or an entry has yet to be written. */
  readonly isBusy: boolean;
  /** The steps are `resting` if none runs or is about to, `retrying` if all wait for that, and `queued` for a slot. */
  readonly steps: 'resting' | 'retrying' | 'queued' | 'running';
  /** The ids of the children that the run waits for. */
  readonly awaited: ReadonlySet<string>;
  readonly holdsProcessLock: boolean;
  /** The code listens to something that its journal would not wake it for. */
  readonly isListening: boolean;
}

/**
 * - `working`: its code or a step runs, or its journal is being read or written.
 * - `queued`: a step waits for a slot.
 * - `resting`: it waits for signals, timers, retries, children or the end of a pause.
 * - `pinned`: it waits with something that only this process has.
 */
export type Occupation = 'working' | 'queued' | 'resting' | 'pinned';

/** Returns whether a replay would bring the code back to where it waits. */
const isReplayable = (state: RunState, { holdsProcessLock }: Activity): boolean =>
  state.calls.open.size > 0 && state.end === undefined && !isHalted(state) && !holdsProcessLock;

export function letsAgentSleep(state: RunState, activity: Activity): boolean {
  const { isBusy, steps, awaited } = activity;
  if (isBusy || !isLevel(state) || steps !== 'resting') return false;
  return isReplayable(state, activity) && awaited.size <= maxAwaited;
}

export function occupationOf(state: RunState, activity: Activity): Occupation {
  const { isBusy, steps, isListening } = activity;
  if (isBusy || !isLevel(state) || steps === 'running') return 'working';
  const canLeave = isReplayable(state, activity) && !isListening;
  if (steps === 'queued') return canLeave ? 'queued' : 'working';
  return canLeave ? 'resting' : 'pinned';
}

/** Returns the entry that gives a run back as stuck. */
export function refusalEntry(state: RunState, why: StuckReason, isMessage: boolean): Written {
  const holds = why.cause?.what === 'storage' && { holds: true as const };
  // A replay needs the state that the first execution saw, so a message that has begun keeps its place.
  const hasBegun = holds || state.entries.some(({ call }) => call !== undefined);
  const aside = isMessage && !hasBegun && { stepsAside: true as const };
  return { kind: 'refused', value: encodeValue(why), ...holds, ...aside };
}

/** Returns the entry that parks a run at `date`. `dueAt` is the date of its next timer or attempt. */
export function parkingEntry(state: RunState, { awaited }: Activity, date: number, dueAt: number): Written {
  // A child that is not named may have ended unnoticed.
  const pollAt = awaited.size > maxAwaited ? date + pollMs : forEver;
  const children = awaited.values().take(maxAwaited).toArray();
  return { kind: 'left', parks: { length: state.delivered, until: Math.min(dueAt, pollAt), children } };
}
