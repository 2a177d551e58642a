/** The machine that orders a node's commands: the coordination primitives, and the journal of workflows. */
import { JournalReducer } from '../../agents/workflows/journal/reducer.ts';
import { CoordinationMachine } from '../../protocols/coordination/machine/machine.ts';
import type { AnyReducer } from '../../protocols/coordination/machine/reducer.ts';
import type { VerifySignature } from '../../protocols/coordination/primitives/barrier/reducer.ts';
import type { AnyStateMachine } from '../../protocols/coordination/primitives/state-machines/state-machines.ts';
import { primitiveReducers } from '../../protocols/coordination/primitives.ts';

/** Creates the machine in its founding state, the same at every validator, with the application's state machines. */
export function createMachine(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): CoordinationMachine {
  return new CoordinationMachine(createReducers(verify, stateMachines));
}

export function createReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): AnyReducer[] {
  return [...primitiveReducers({ verify, stateMachines }), new JournalReducer()];
}
