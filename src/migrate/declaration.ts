/**
 * How validators agree to move their group to the newest format: each declares the formats that it knows, as versions
 * of a reserved state machine. Validators of every release order and store these declarations alike.
 *
 * Every log begins in format 5, whoever founded the group. So a validator with an empty log needs to be told nothing,
 * and any log replays. A new group leaves that format with its first commands, for which its clients wait.
 */

import type { NodeId } from '../base/identity/node-id.ts';
import { pause } from '../base/runtime/clock.ts';
import { declareMachines } from '../protocols/coordination/primitives/state-machines/machine-handle.ts';
import {
  maxMachines,
  type StateMachinesReducer,
  topicOf,
  withoutAbsentName,
} from '../protocols/coordination/primitives/state-machines/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { Member } from '../protocols/membership/membership.ts';
import { storeRules } from '../protocols/store/declare.ts';
import { goneMs } from '../protocols/store/group/seats.ts';
import { clientFormat, newestFormat, rowsFormat } from '../protocols/store/machine/formats.ts';
import type { Store } from '../protocols/store/store.ts';
import {
  declaredFormats,
  formatMachine,
  validatorsBehind,
  withFormatMachine,
  withoutAbsent,
} from './format-machine.ts';

/** How long an unusable group waits for a validator to declare, in milliseconds: if it is connected, and if not. */
const connectedMs = 5_000;
const absentMs = 500;
const askAgainMs = 100;
const lookMs = 1_000;

/** Returns the format that the declarations allow, or 0. Validators of an earlier release come to the same result. */
export function declaredFormat(machines: StateMachinesReducer, validators: readonly NodeId[], format: number): number {
  const allows = (next: number): boolean => {
    const have = (name: string, version = next): NodeId[] =>
      validators.filter((node) => machines.hasDeclared(node, name, version));
    const upgraded = have(formatMachine.name);
    if (upgraded.length === validators.length) return upgraded.length > 0;
    // Clients cannot use an earlier format, so the group waits only for validators that may be running.
    const [isUnusable, awaited] =
      next === 7
        ? [format < rowsFormat, validators.filter((node) => machines.knows(node))]
        : [format < next - 1, have(formatMachine.name, next - 1)];
    const isWanted = have(withoutAbsentName).length > validators.length / 2;
    return isUnusable && isWanted && awaited.every((node) => upgraded.includes(node));
  };
  return declaredFormats.find(allows) ?? machines.versionOf(formatMachine.name);
}

export interface Declaration {
  readonly store: Pick<Store, 'client' | 'clock'>;
  /** The application's state machines. */
  readonly machines: readonly AnyStateMachine[];
  readonly isConnected: (validator: NodeId) => boolean;
  /** Returns the founder, if this node is the only validator and holds the seat until that one takes it back. */
  readonly lender: () => Pick<Member, 'state' | 'formats'> | undefined;
  readonly signal: AbortSignal;
}

/**
 * Keeps the group in its format while a founder of the last release restarts, which could otherwise not take its seat
 * back. The wait ends when the founder is upgraded or counts as lost. A change of validators aborts it.
 */
async function waitForLender({ store, machines, lender, signal }: Declaration): Promise<void> {
  const { client, clock } = store;
  const isOld = (): boolean => (lender()?.formats?.state ?? newestFormat) < newestFormat;
  const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
  const has = (format: number): Promise<boolean> =>
    client.retry((within) => client.hasFormat(format, within), persistence);
  if (!isOld() || !(await has(clientFormat)) || (await has(newestFormat))) return;
  const earlier = withFormatMachine(machines).filter(
    ({ name, version }) => name !== formatMachine.name || version < newestFormat,
  );
  await declareMachines(store, earlier.slice(0, maxMachines), signal);
  for (let seenAt = clock.now(); isOld() && clock.now() < seenAt + goneMs; await pause(clock, lookMs, signal)) {
    if (lender()?.state === 'alive') seenAt = clock.now();
  }
}

/** Declares this validator's formats and machines. Rejects like `declareMachines`. */
export async function declareFormats(declaration: Declaration): Promise<void> {
  const { store, machines, isConnected, lender, signal } = declaration;
  if (lender() !== undefined) await waitForLender(declaration);
  const { client, clock } = store;
  const persistence = { signal, withinMs: Number.POSITIVE_INFINITY, retryUnsent: true };
  const all = withFormatMachine(machines);
  // Before format 7 the formats have no slots of their own. A machine that is left out stays active, if it is.
  await declareMachines(store, all.slice(0, maxMachines), signal);
  const began = clock.now();
  while (!(await client.retry((within) => client.hasFormat(clientFormat, within), persistence))) {
    if (clock.now() - began >= absentMs) {
      const behind = (await client.retry((within) => validatorsBehind(client, within), persistence)) ?? [];
      if (!behind.some(isConnected) || clock.now() - began >= connectedMs) {
        await declareMachines(store, [...withoutAbsent, ...all].slice(0, maxMachines), signal);
        break;
      }
    }
    await pause(clock, askAgainMs, signal);
  }
  if (withoutAbsent.length + all.length <= maxMachines) return;
  const needed = machines.length > maxMachines ? storeRules.manyMachines : clientFormat;
  const read = async (over: AbortSignal) => (await client.hasFormat(needed, { signal: over })) || undefined;
  await client.until({ topic: topicOf(formatMachine.name), read, signal });
  await declareMachines(store, all, signal);
}
