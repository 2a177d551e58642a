import { describe, test } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { realClock } from '../../src/base/runtime/clock.ts';
import { proposalConformance } from '../../src/conformance/coordination-proposals.ts';
import { OrderedProposals } from '../../src/protocols/coordination/primitives/proposals/ordered-proposals.ts';
import { ProposalsReducer } from '../../src/protocols/coordination/primitives/proposals/reducer.ts';
import { LocalOrdering } from '../../src/protocols/store/client/local-ordering.ts';
import { CoordinationMachine } from '../../src/protocols/store/machine/machine.ts';
import { rethrow, toolsOver } from '../protocols/store/local-store.ts';

describe('proposals in one process', () => {
  proposalConformance({
    test,
    create: async () => {
      const identity = createIdentity();
      const { id } = identity;
      const machine = new CoordinationMachine([new ProposalsReducer()]);
      const ordering = new LocalOrdering({ identity, machine, clock: realClock, onListenerError: rethrow });
      const known = new Set<string>();
      const store = toolsOver(ordering, identity, realClock);
      const proposals = new OrderedProposals({
        ...store,
        locate: (agent) => (known.has(agent) ? { node: id, zone: 'test' } : undefined),
      });
      return {
        nodes: [{ coordination: proposals, id, register: async (agent) => void known.add(agent) }],
        trust: () => ({ local: id }),
        stop: async () => {
          proposals.stop();
          ordering.stop();
        },
      };
    },
  });
});
