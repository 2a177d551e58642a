/** Every kind of wait. A node hands this list to its journal, its readers of runs and its search for deadlocks. */
import type { WaitKind } from '../work/workflows/wait-kind.ts';
import { coreWaits } from '../work/workflows/waits/core-waits.ts';
import { callWait } from './messages/wait.ts';
import { roundWait } from './rounds/wait.ts';

export const waitKinds: readonly WaitKind[] = [...coreWaits, callWait, roundWait];

/** The queries for the agents that a home keeps in others. A delayed message is no wait of a run, but names one too. */
export const namingQueries: readonly string[] = [
  ...waitKinds.flatMap(({ namedBy }) => namedBy ?? []),
  'channels.named',
];
