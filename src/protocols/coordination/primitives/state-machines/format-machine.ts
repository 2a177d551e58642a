/**
 * The reserved state machine whose version is the format of the agreed state. It becomes active once every validator
 * has declared it. Earlier releases accept that declaration, and one that meets the active machine stops.
 */
import { rowsFormat } from '../../machine/snapshot.ts';
import { asStateMachine, defineStateMachine } from './define.ts';
import { maxMachines } from './reducer.ts';
import type { AnyStateMachine } from './state-machines.ts';

export const formatMachine: AnyStateMachine = asStateMachine(
  defineStateMachine({
    name: 'quorate.format',
    version: rowsFormat,
    initial: () => null,
    apply: (state) => ({ state, result: undefined }),
  }),
);

/** Returns the machines that a validator runs. An application that uses every place keeps its group in format 5. */
export const withFormatMachine = (machines: readonly AnyStateMachine[]): readonly AnyStateMachine[] =>
  machines.length < maxMachines ? [...machines, formatMachine] : machines;
