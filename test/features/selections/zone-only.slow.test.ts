import { expect, it } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';

it('a node that holds only its zone refuses to select agents, and says where that works', async () => {
  await using sim = await simulateMesh({
    nodes: [{}, { mode: 'hybrid', zone: 'edge', replicate: 'zone' }],
    validators: 1,
  });
  expect(() => sim.nodes[1]!.agents.select('kind=order')).toThrow(
    /^agents\.select needs a node that knows the whole mesh/,
  );
});
