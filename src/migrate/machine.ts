/**
 * The machine of a validator. It follows the rules of an earlier format until every validator has declared a later one.
 * So validators can be upgraded one at a time, and they all convert at one command.
 */

import { createReducers } from '../agents/reducers.ts';
import {
  CoordinationMachine,
  isOnRows,
  type MachineStorage,
  type Reducers,
} from '../protocols/coordination/machine/machine.ts';
import type { VerifySignature } from '../protocols/coordination/primitives/barrier/reducer.ts';
import { formatMachine } from '../protocols/coordination/primitives/state-machines/format-machine.ts';
import { StateMachinesReducer } from '../protocols/coordination/primitives/state-machines/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { CommandContext } from '../protocols/pbft/application.ts';
import type { RowTree } from '../storage/tree/row-tree.ts';
import { converters, inFormat } from './reducers.ts';

export class UpgradingMachine extends CoordinationMachine {
  readonly #freshReducers: () => Reducers;

  constructor(freshReducers: () => Reducers, storage?: MachineStorage, founding = inFormat(5, freshReducers())) {
    super(founding, undefined, storage);
    this.#freshReducers = freshReducers;
  }

  override apply(command: Uint8Array, context: CommandContext): Uint8Array {
    const answer = super.apply(command, context);
    const declared = this.declaredFormat();
    if (declared > this.format) this.convert(declared, this.reducersFor(declared).filter(isOnRows), converters);
    return answer;
  }

  protected override reducersFor(format: number): Reducers {
    return inFormat(format, this.#freshReducers());
  }

  /** Returns the newest format that all validators have declared, or 0. */
  protected declaredFormat(): number {
    const machines = this.inMemory('machines');
    return machines instanceof StateMachinesReducer ? machines.versionOf(formatMachine.name) : 0;
  }
}

/** Creates a validator's machine in its founding state. */
export function createMachine(
  verify: VerifySignature,
  stateMachines: readonly AnyStateMachine[],
  tree?: RowTree,
): CoordinationMachine {
  return new UpgradingMachine(() => createReducers(verify, stateMachines), { tree });
}
