/** A state machine of an application, as `quorate up --load` takes it. */
import { defineStateMachine } from 'quorate';

export const sum = defineStateMachine({
  name: 'sum',
  version: 1,
  initial: () => 0,
  apply: (state: number, by: number) => ({ state: state + by, result: state + by }),
  query: (state: number, _: null) => state,
});
/** @public */
export const machines = [sum];
