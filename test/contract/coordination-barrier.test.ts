import { describe, test } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { realClock } from '../../src/base/runtime/clock.ts';
import { barrierConformance } from '../../src/conformance/coordination-barrier.ts';
import { OrderedBarriers } from '../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { BarrierReducer } from '../../src/protocols/coordination/primitives/barrier/reducer.ts';
import { LocalOrdering } from '../../src/protocols/store/client/local-ordering.ts';
import { CoordinationMachine } from '../../src/protocols/store/machine/machine.ts';
import { verify } from '../protocols/coordination/primitives/barrier/table.ts';
import { rethrow, toolsOver } from '../protocols/store/local-store.ts';

describe('barriers in one process', () => {
  barrierConformance({
    test,
    create: async () => {
      const identity = createIdentity();
      const machine = new CoordinationMachine([new BarrierReducer(verify)]);
      const ordering = new LocalOrdering({ identity, machine, clock: realClock, onListenerError: rethrow });
      const store = toolsOver(ordering, identity, realClock);
      const barriers = new OrderedBarriers(store);
      return {
        nodes: [{ coordination: barriers, zone: store.zone }],
        stop: async () => {
          barriers.stop();
          ordering.stop();
        },
      };
    },
  });
});
