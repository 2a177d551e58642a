/** The machine that orders a node's commands: the primitives, workflows, saved states, schedules and streams. */

import type { Reducers } from '../protocols/coordination/machine/machine.ts';
import type { VerifySignature } from '../protocols/coordination/primitives/barrier/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import { primitiveReducers } from '../protocols/coordination/primitives.ts';
import { SchedulesReducer } from './schedules/reducer.ts';
import { ArchiveReducer } from './states/reducer.ts';
import { StreamsReducer } from './streams/reducer.ts';
import { JournalReducer } from './workflows/journal/reducer.ts';

/** Returns fresh reducers, the same at every validator, with the application's state machines. */
export function createReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): Reducers {
  return [
    ...primitiveReducers({ verify, stateMachines }),
    new JournalReducer(),
    new ArchiveReducer(),
    new SchedulesReducer(),
    new StreamsReducer(),
  ];
}
