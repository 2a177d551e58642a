/** Builds the validators' state machine from the reducers and guards that the services declare. */

import { joinGuards, requireGuards } from '../agents/shared/guard/guard.ts';
import { UpgradingMachine } from '../migrate/machine.ts';
import type { VerifySignature } from '../protocols/coordination/primitives/barrier/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { Reducers } from '../protocols/store/declare.ts';
import type { CoordinationMachine } from '../protocols/store/machine/machine.ts';
import type { RowTree } from '../storage/tree/row-tree.ts';
import type { ValidatorParts } from './service.ts';
import { services } from './services.ts';

/**
 * A restore and an upgrade visit the reducers in turn, and the order of their writes reaches stored bytes. So these
 * come last, in this order, wherever their services start.
 */
const frozenOrder = ['journal', 'standIns', 'homes', 'channels', 'links'];

/** Returns fresh reducers, the same at every validator, with the application's state machines. */
export function createReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): Reducers {
  const guards = services.flatMap((service) => service.guards ?? []);
  const parts: ValidatorParts = {
    verify,
    stateMachines,
    guard: joinGuards(guards),
    agentRows: services.flatMap((service) => service.agentRows ?? []),
    isOfLink: (rows, subject) => services.some((service) => service.isOfLink?.(rows, subject)),
    endingPasses: services.flatMap((service) => service.endingPass ?? []),
    onBan(subject, isBanned, context) {
      for (const service of services) service.onBan?.(subject, isBanned, context);
    },
  };
  const reducers = services
    .flatMap((service) => service.reducers?.(parts) ?? [])
    .map((own) => services.reduce((reducer, service) => service.extend?.(reducer) ?? reducer, own));
  requireGuards(reducers, guards);
  return reducers.sort((a, b) => frozenOrder.indexOf(a.name) - frozenOrder.indexOf(b.name));
}

/** Creates a validator's machine in its founding state. */
export function createMachine(
  verify: VerifySignature,
  stateMachines: readonly AnyStateMachine[],
  tree?: RowTree,
): CoordinationMachine {
  return new UpgradingMachine(() => createReducers(verify, stateMachines), { tree });
}
