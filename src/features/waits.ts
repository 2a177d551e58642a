/** Every kind of wait. A node hands this list to its journal, its readers of runs and its search for deadlocks. */
import type { WaitKind } from '../work/workflows/wait-kind.ts';
import { coreWaits } from '../work/workflows/waits/core-waits.ts';
import { callWait } from './messages/wait.ts';
import { roundWait } from './rounds/wait.ts';

export const waitKinds: readonly WaitKind[] = [...coreWaits, callWait, roundWait];
