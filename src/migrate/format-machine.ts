/**
 * The reserved state machine whose version is the format of the agreed state. A version becomes active once every
 * validator has declared it. Earlier releases accept that declaration, and one that meets a version that it lacks stops.
 */
import * as v from 'valibot';
import { encodePayload } from '../base/encoding/codec.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import { asStateMachine, defineStateMachine } from '../protocols/coordination/primitives/state-machines/define.ts';
import { formatMachineName, withoutAbsentName } from '../protocols/coordination/primitives/state-machines/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import { parseReply } from '../protocols/store/client/answers.ts';
import type { CommandClient } from '../protocols/store/client/client.ts';
import { clientFormat, newestFormat, rowsFormat } from '../protocols/store/machine/formats.ts';
import { knownNode } from '../protocols/store/machine/shapes.ts';
import type { OrderingOptions } from '../protocols/store/options.ts';

const machineFor = (version: number, name = formatMachineName): AnyStateMachine =>
  asStateMachine(
    defineStateMachine({
      name,
      version,
      initial: () => null,
      apply: (state) => ({ state, result: undefined }),
    }),
  );

export const formatMachine: AnyStateMachine = machineFor(newestFormat);
/** The formats that begin once they are declared, even if no slot is free for their machine. Newest first. */
export const declaredFormats = [newestFormat, 11, 10, 9, 8, 7];
/**
 * A validator declares these to let its group go on without those that are absent (`declaration.ts`). There is one for
 * each format that clients speak, so that a majority of two releases reaches the newest that both have.
 */
export const withoutAbsent = declaredFormats
  .filter((format) => format >= clientFormat)
  .map((format) => machineFor(format, withoutAbsentName));
export const formatMachines = [...declaredFormats, rowsFormat].map((format) => machineFor(format));

/** Returns the machines that a validator declares. */
export const withFormatMachine = (machines: readonly AnyStateMachine[]): readonly AnyStateMachine[] => [
  ...formatMachines,
  ...machines,
];

/**
 * Returns the validators that have not declared the newest format, or undefined if the group has it. Earlier releases
 * have no query for this. They name the validators when they refuse a command of the machine.
 */
export async function validatorsBehind(
  client: CommandClient,
  options: OrderingOptions,
): Promise<readonly NodeId[] | undefined> {
  const { name, version } = formatMachine;
  if (await client.hasFormat(version, options)) return undefined;
  const answer = await client.submit(
    { kind: 'machines.submit', name, version, command: encodePayload(null, 8) },
    options,
  );
  return answer.ok ? undefined : parseReply(v.array(knownNode), answer.data['waitingFor']);
}
