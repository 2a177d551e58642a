/** The groups of homes: their members, and the guests that follow them on demand. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('reads the run of another home', async () => {
  const till = defineAgent({
    name: 'till',
    home: 'zone',
    state: { sold: 0 },
    actions: { sell: ({ state }) => ++state.sold },
  });
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu' }, { mode: 'hybrid', zone: 'shop' }] });
  const [office, eu, shop] = sim.nodes;
  for (const [node, key] of [
    [eu, 'eu/1'],
    [shop, 'shop/1'],
  ] as const) {
    const kind = node.agents.host(till);
    await sim.advance(5_000);
    const { id } = await kind.get(key).sell.start();
    for (const other of [office, eu, shop]) expect(await other.workflows.get(id).result()).toBe(1);
  }
});
