/**
 * The machine of a validator. It follows the rules of an earlier format until every validator has declared a later one.
 * So validators can be upgraded one at a time, and they all convert at one command.
 */

import type { NodeId } from '../base/identity/node-id.ts';
import {
  formatMachineName,
  StateMachinesReducer,
} from '../protocols/coordination/primitives/state-machines/reducer.ts';
import type { Members } from '../protocols/membership/membership.ts';
import type { CommandContext } from '../protocols/pbft/application.ts';
import { newestFormat } from '../protocols/store/machine/formats.ts';
import { CoordinationMachine, type MachineStorage, type Reducers } from '../protocols/store/machine/machine.ts';
import { declaredFormat } from './declaration.ts';
import { converters, inFormat } from './reducers.ts';

export class UpgradingMachine extends CoordinationMachine {
  readonly #freshReducers: () => Reducers;

  constructor(freshReducers: () => Reducers, storage?: MachineStorage, founding = inFormat(5, freshReducers())) {
    super(founding, undefined, storage);
    this.#freshReducers = freshReducers;
  }

  override apply(command: Uint8Array, context: CommandContext): Uint8Array {
    const answer = super.apply(command, context);
    const declared = this.format < newestFormat ? this.declaredFormat(context.validators) : 0;
    if (declared > this.format) this.convert(declared, this.reducersFor(declared), converters);
    return answer;
  }

  /** A restored group has one founder, so it need not wait. Before format 7, clients wait for the declaration. */
  override skipTo(floor: number, isComplete?: boolean): void {
    if (this.format >= 7 && this.format < newestFormat)
      this.convert(newestFormat, this.reducersFor(newestFormat), converters);
    super.skipTo(floor, isComplete);
  }

  /** Returns true if the group has moved to the newest format although this validator has not declared it. */
  hasPassedOver(validator: NodeId): boolean {
    const machines = this.inMemory('machines');
    if (this.format < newestFormat || !(machines instanceof StateMachinesReducer)) return false;
    return !machines.hasDeclared(validator, formatMachineName, newestFormat);
  }

  protected override reducersFor(format: number): Reducers {
    return inFormat(format, this.#freshReducers());
  }

  /** Returns the newest format that the validators have agreed on, or 0. */
  protected declaredFormat(validators: readonly NodeId[]): number {
    const machines = this.inMemory('machines');
    return machines instanceof StateMachinesReducer ? declaredFormat(machines, validators, this.format) : 0;
  }
}

/**
 * Returns true for a validator that the group has gone on without, unless it announces the group's format. With an
 * earlier release it would replay the log by other rules, and give clients wrong answers.
 */
export function wouldDiverge(validator: NodeId, machine: CoordinationMachine, members: Pick<Members, 'get'>): boolean {
  if (!(machine instanceof UpgradingMachine) || !machine.hasPassedOver(validator)) return false;
  return (members.get(validator)?.formats?.state ?? 0) < machine.format;
}
