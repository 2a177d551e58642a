import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';

it.each(seeds(3))('a dead member stays dead while its accusers restart in turn (seed %i)', async (seed) => {
  await using sim = await simulateMesh({ nodes: 5, validators: 1, seed });
  const [watcher, dead, ...others] = sim.nodes as readonly Mesh[] as [Mesh, Mesh, ...Mesh[]];
  await sim.advance(5_000);
  sim.pause(dead); // Its port refuses nothing, as after a power cut, so a new vote takes seconds.
  await sim.advance(20_000);
  for (const node of others) {
    await node.stop();
    await sim.restart(node);
    for (let look = 0; look < 40; look++) {
      const state = watcher.membership.members().find(({ id }) => id === dead.id)?.state ?? 'removed';
      expect(['unreachable', 'removed']).toContain(state);
      await sim.advance(250);
    }
  }
  sim.resume(dead);
});
