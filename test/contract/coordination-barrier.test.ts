import { describe, test } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { realClock } from '../../src/base/runtime/clock.ts';
import { barrierConformance } from '../../src/conformance/coordination-barrier.ts';
import { LocalOrdering } from '../../src/protocols/coordination/client/local-ordering.ts';
import { CoordinationMachine } from '../../src/protocols/coordination/machine/machine.ts';
import { OrderedBarriers } from '../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { BarrierReducer } from '../../src/protocols/coordination/primitives/barrier/reducer.ts';
import { rethrow, toolsOver } from '../protocols/coordination/local-tools.ts';
import { verify } from '../protocols/coordination/primitives/barrier/table.ts';

describe('barriers in one process', () => {
  barrierConformance({
    test,
    create: async () => {
      const identity = createIdentity();
      const machine = new CoordinationMachine([new BarrierReducer(verify)]);
      const ordering = new LocalOrdering({ identity, machine, clock: realClock, onListenerError: rethrow });
      const tools = toolsOver(ordering, identity, realClock);
      const barriers = new OrderedBarriers(tools);
      return {
        nodes: [{ coordination: barriers, zone: tools.zone }],
        stop: async () => {
          barriers.stop();
          ordering.stop();
        },
      };
    },
  });
});
