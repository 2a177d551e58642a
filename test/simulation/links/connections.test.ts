import { expect, it } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';
import { ping, shop } from './bare-link.ts';

it('lets every node of either side ask, whichever has the connection', async () => {
  await using sim = await simulateMesh({ nodes: [{}, {}, { acceptLinks: false }, shop, shop] });
  const subjects = await Promise.all(sim.nodes.map((node) => ping(sim, node)));
  expect(subjects).toEqual(['link:hub', 'link:hub', 'link:hub', 'link:shop-7', 'link:shop-7']);
});
