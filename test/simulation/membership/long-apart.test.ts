/** Members that have forgotten each other's feeds meet again, with no bootstrap node in reach. */
import { expect, test } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const quiet = (): void => undefined;
const logger = { debug: quiet, info: quiet, warn: quiet, error: quiet };

test.each([
  ['have run apart for over an hour', 62, []],
  // A minute after a start, the journal drops the feeds of the run before. So the second start has no former members.
  ['have crashed twice while apart', 0, [1, 2, 1, 2]],
])('two trucks that %s connect within 40 s', async (_, minutes, crashes) => {
  const trucks = ['truck-a', 'truck-b'].map((zone) => ({ mode: 'hybrid', zone, logger }) as const);
  await using sim = await simulateMesh({ nodes: [{ logger }, ...trucks], validators: 'auto' });
  await sim.advance(10_000);
  const [base] = sim.nodes as [Mesh];
  await base.stop();
  sim.partition([sim.nodes[1]!]);
  await sim.advance(minutes * 60_000);
  for (const index of crashes) {
    sim.crash(sim.nodes[index]!);
    await sim.restart(sim.nodes[index]!);
    await sim.advance(70_000);
  }
  const [, a, b] = sim.nodes as [Mesh, Mesh, Mesh];
  expect([a.membership.get(b.id), b.membership.get(a.id)]).toEqual([undefined, undefined]);
  await a.registry.register('camera', () => 'a photo');

  sim.heal();
  await sim.advance(40_000);
  expect([a.membership.get(b.id)?.state, b.membership.get(a.id)?.state]).toEqual(['alive', 'alive']);
  expect(await b.call('camera', null)).toBe('a photo');
});
