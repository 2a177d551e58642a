import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';

it('a node that was cut off for 10,000 changes has them all within two seconds, and the others have its own', {
  tags: ['large'],
}, async () => {
  await using mesh: SimulatedMesh = await simulateMesh({
    nodes: [...Array.from({ length: 9 }, () => ({})), { mode: 'hybrid', zone: 'shop' }],
    seed: 5,
  });
  const nodes = mesh.nodes as readonly Mesh[];
  const others = nodes.slice(0, -1);
  const edge = nodes.at(-1) as Mesh;
  const register = (node: Mesh, id: string) => node.registry.register(id, () => undefined);
  const first = others[0] as Mesh;
  const former = await register(first, 'former');
  while (edge.registry.lookup('former') === undefined) await mesh.advance(10);
  mesh.partition([edge]);
  for (let change = 0; change < 10_000; change += 2) {
    const agent = await register(others[change % others.length] as Mesh, `agent-${change}`);
    if (change % 100 !== 0) await agent.unregister();
    if (change % 50 === 0) await register(edge, `edge-${change}`);
    await mesh.advance(10);
  }
  await former.unregister();
  await mesh.advance(3_600_000);
  mesh.heal();
  const healedAt = mesh.now;
  const knowsAll = ({ registry }: Mesh) => registry.count() === 300 && registry.lookup('former') === undefined;
  while (!nodes.every(knowsAll)) await mesh.advance(10);
  expect(mesh.now - healedAt).toBeLessThan(2_000);
});
