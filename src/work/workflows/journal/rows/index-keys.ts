/** Where the indexes list a run. That follows from its head alone. */

import { levelOfRun } from './large-runs.ts';
import type { Phase } from './phase.ts';
import { isHalted, isKeptFailure, isOwed, ownerKeyOf, type Run } from './run.ts';

interface IndexedHold {
  readonly index?: { nameOf(run: Run): string | undefined };
}

export interface IndexKeys {
  readonly isKnown: boolean;
  readonly isOpen: boolean;
  /** It is the run of a message, and cannot be dropped for room yet. */
  readonly isPending: boolean;
  readonly isFailure: boolean;
  readonly isReady: boolean;
  readonly isBeside: boolean;
  /** The run's place in its agent's queue. */
  readonly queued: number | undefined;
  readonly halted: [state: string, run: number] | undefined;
  /** Its name in the index of each hold that a part has declared. */
  readonly held: readonly (string | undefined)[];
  readonly owned: [owner: string, token: number] | undefined;
  readonly free: [workflow: string, large: number, version: number, run: number] | undefined;
  readonly line: [workflow: string, version: number, place: number, run: number] | undefined;
}

export const unindexed: IndexKeys = {
  isKnown: false,
  isOpen: false,
  isPending: false,
  isFailure: false,
  isReady: false,
  isBeside: false,
  queued: undefined,
  halted: undefined,
  held: [],
  owned: undefined,
  free: undefined,
  line: undefined,
};

export function indexKeysOf(run: Run, phase: Phase, holds: readonly IndexedHold[]): IndexKeys {
  const { number, workflow, version, owner, token, ended, isForgotten, place = 0 } = run;
  const { state, canGoOn } = phase;
  const isFree = owner === undefined && canGoOn;
  const isInLine = phase.denied === 'room';
  const queued = placeInQueue(run);
  return {
    isKnown: !isForgotten,
    isOpen: ended === undefined,
    isPending: run.sender !== undefined && !isForgotten && (ended === undefined || run.isOverdue || isOwed(run)),
    isFailure: isKeptFailure(run),
    isReady: run.isBeside && canGoOn,
    isBeside: ended === undefined && queued !== number,
    queued,
    halted: isHalted(state) || isOwed(run) ? [state, number] : undefined,
    held: ended === undefined && phase.holds.length > 0 ? holds.map(({ index }) => index?.nameOf(run)) : unindexed.held,
    owned: owner === undefined ? undefined : [ownerKeyOf(run), token],
    line: isFree && isInLine ? [workflow, version, place, number] : undefined,
    free: isFree && !isInLine && run.agent === undefined ? [workflow, levelOfRun(run), version, number] : undefined,
  };
}

function placeInQueue({ agent, ended, isBeside, sender, place, number }: Run): number | undefined {
  if (agent === undefined || ended !== undefined || isBeside) return undefined;
  return sender === undefined ? number : place;
}
