/**
 * The machine of a validator. It follows the rules of format 5, with tasks, journals and maps in memory, until every
 * validator has declared a later format. So validators can be upgraded one at a time, and they all convert at one command.
 *
 * A new group starts in format 5 too: nothing tells a validator with an empty log which release founded its group.
 */
import {
  CoordinationMachine,
  isOnRows,
  type MachineStorage,
  type Reducers,
} from '../../../protocols/coordination/machine/machine.ts';
import type { AnyReducer } from '../../../protocols/coordination/machine/reducer.ts';
import { rowsFormat } from '../../../protocols/coordination/machine/snapshot.ts';
import type { VerifySignature } from '../../../protocols/coordination/primitives/barrier/reducer.ts';
import { formatMachine } from '../../../protocols/coordination/primitives/state-machines/format-machine.ts';
import { StateMachinesReducer } from '../../../protocols/coordination/primitives/state-machines/reducer.ts';
import type { AnyStateMachine } from '../../../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { CommandContext } from '../../../protocols/pbft/application.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import { createReducers } from '../../wiring/machine.ts';
import { JournalReducer } from './journal/reducer.ts';
import { MapReducer } from './maps.ts';
import { TasksReducer } from './tasks/reducer.ts';

/** Returns the reducers of format 5, given fresh ones of today. */
export function inFormat5(reducers: Reducers): AnyReducer[] {
  const former: AnyReducer[] = [new JournalReducer(), new MapReducer(), new TasksReducer()];
  const small = reducers.filter((reducer): reducer is AnyReducer => !isOnRows(reducer));
  return [...former, ...small.filter(({ name }) => former.every((one) => one.name !== name))];
}

export class UpgradingMachine extends CoordinationMachine {
  readonly #freshReducers: () => Reducers;

  constructor(freshReducers: () => Reducers, storage?: MachineStorage, founding = inFormat5(freshReducers())) {
    super(founding, undefined, storage);
    this.#freshReducers = freshReducers;
  }

  override apply(command: Uint8Array, context: CommandContext): Uint8Array {
    const answer = super.apply(command, context);
    const declared = this.declaredFormat();
    if (declared > this.format) this.upgradeTo(declared);
    return answer;
  }

  protected override reducersFor(format: number): Reducers {
    return format >= rowsFormat ? this.#freshReducers() : inFormat5(this.#freshReducers());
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
