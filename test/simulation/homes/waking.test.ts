/** An agent wakes on a host of its home, whoever calls it. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const till = defineAgent({
  name: 'till',
  home: 'zone',
  state: { sold: 0 },
  actions: { sell: ({ state }) => ++state.sold },
});

it('wakes each agent in its own shop, although all nodes host the kind', async () => {
  const shop = (zone: string) => ({ mode: 'hybrid', zone }) as const;
  await using sim = await simulateMesh({ nodes: [{}, shop('a'), shop('b')], validators: 1 });
  for (const node of sim.nodes) node.agents.host(till);
  await sim.advance(5_000);
  for (const zone of ['a', 'b']) {
    for (const [key, caller] of sim.nodes.entries()) {
      expect(await caller.agents.get(till, `${zone}/${key}`).sell()).toBe(1);
    }
  }
});
