import { describe, test } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { realClock } from '../../src/base/runtime/clock.ts';
import {
  declareMachines,
  stateMachinesOver,
} from '../../src/protocols/coordination/primitives/state-machines/machine-handle.ts';
import { StateMachinesReducer } from '../../src/protocols/coordination/primitives/state-machines/reducer.ts';
import { LocalOrdering } from '../../src/protocols/store/client/local-ordering.ts';
import { CoordinationMachine } from '../../src/protocols/store/machine/machine.ts';
import { rethrow, toolsOver } from '../protocols/store/local-store.ts';
import { conformanceMachines, stateMachinesConformance } from './suites/coordination-machines.ts';

describe('state machines in one process', () => {
  stateMachinesConformance({
    test,
    create: async () => {
      const identity = createIdentity();
      const machine = new CoordinationMachine([new StateMachinesReducer(conformanceMachines)]);
      const ordering = new LocalOrdering({ identity, machine, clock: realClock, onListenerError: rethrow });
      const store = toolsOver(ordering, identity, realClock);
      await declareMachines(store, conformanceMachines);
      return { nodes: [stateMachinesOver(store)], stop: async () => ordering.stop() };
    },
  });
});
