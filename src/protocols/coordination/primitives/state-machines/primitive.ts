import { definePrimitive } from '../primitive.ts';
import { meshWide } from '../scoping.ts';
import { stateMachinesOver } from './machine-handle.ts';
import { StateMachinesReducer } from './reducer.ts';
import type { StateMachines } from './state-machines.ts';

/** The application's own state machines. */
export const stateMachines = definePrimitive<StateMachines>({
  reducers: (parts) => [new StateMachinesReducer(parts.stateMachines)],
  client: ({ store }) => stateMachinesOver(store),
  scopes: { stateMachine: meshWide },
});
