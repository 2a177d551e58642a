import { expect, it, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

it.each([
  ['stored calls', 'nap', 5],
  ['due alarms', 'plan', 6],
] as const)('%s wake only the agents that the heap holds, and the others later', async (_, method, most) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const mesh = sim.nodes[0] as Mesh;
  const answer = Promise.withResolvers<void>();
  let begun = 0;
  const askModel = (): Promise<void> => {
    begun += 1;
    return answer.promise;
  };
  const writer = defineAgent({
    name: 'writer',
    actions: {
      nap: ({ flow }) => flow.sleep(20_000).then(() => flow.step('model', askModel)),
      plan: ({ alarms }) => alarms.set('ask', { delayMs: 20_000 }),
      ask: ({ flow }) => flow.step('model', askModel),
    },
  });
  const writers = mesh.agents.host(writer, { idleMs: 3_000 });
  for (let n = 0; n < 12; n++) await writers.get(`${n}`)[method].start();
  await sim.advance(10_000);

  const v8 = process.getBuiltinModule('node:v8');
  const tiny = { ...v8.getHeapStatistics(), heap_size_limit: 2 ** 20 };
  using _heap = vi.spyOn(v8, 'getHeapStatistics').mockReturnValue(tiny);
  await sim.advance(80_000);
  expect(begun).toBe(most);
  expect(JSON.stringify(await mesh.health())).toContain('fill its heap');
  answer.resolve();
  await sim.advance(30_000);
  expect(begun).toBe(12);
});
