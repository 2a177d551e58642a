/** The conformance suites of coordination for a validator and a client on another node, over real connections. */
import { describe } from 'vitest';
import { barrierConformance } from '../../src/conformance/coordination-barrier.ts';
import { proposalConformance } from '../../src/conformance/coordination-proposals.ts';
import { declare, validatorWithClients } from './meshes.ts';
import { atomsConformance } from './suites/coordination-atoms.ts';
import { conformanceMachines, stateMachinesConformance } from './suites/coordination-machines.ts';

const pair = () => validatorWithClients(1, { machines: conformanceMachines });

async function coordination() {
  const { nodes, stop } = await pair();
  const [first, ...others] = nodes;
  return { nodes: [first.coordination, ...others.map((node) => node.coordination)] as const, stop };
}

describe('numbers and maps', () => atomsConformance({ test: declare, create: coordination }));
describe('state machines', () => stateMachinesConformance({ test: declare, create: coordination }));
describe('barriers', () => barrierConformance({ test: declare, create: pair }));
describe('decisions', () =>
  proposalConformance({
    test: declare,
    create: async () => {
      const { nodes, stop } = await pair();
      return { nodes, stop, trust: () => ({ mesh: 'contract', validators: [nodes[0].id], f: 0 }) };
    },
  }));
