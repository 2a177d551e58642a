/**
 * The reserved state machine whose version is the format of the agreed state. A version becomes active once every
 * validator has declared it. Earlier releases accept that declaration, and one that meets a version that it lacks stops.
 */
import { newestFormat, rowsFormat } from '../../machine/snapshot.ts';
import { asStateMachine, defineStateMachine } from './define.ts';
import { formatMachineName } from './reducer.ts';
import type { AnyStateMachine } from './state-machines.ts';

const machineFor = (version: number): AnyStateMachine =>
  asStateMachine(
    defineStateMachine({
      name: formatMachineName,
      version,
      initial: () => null,
      apply: (state) => ({ state, result: undefined }),
    }),
  );

export const formatMachine: AnyStateMachine = machineFor(newestFormat);
const formatMachines = [formatMachine, machineFor(rowsFormat)];

/** Returns the machines that a validator runs. It declares the first 64: an application that has as many keeps format 5. */
export const withFormatMachine = (machines: readonly AnyStateMachine[]): readonly AnyStateMachine[] => [
  ...machines,
  ...formatMachines,
];
