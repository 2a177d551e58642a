/** How long an action takes on three validators with slow disks, alone and among other callers. */
import { expect, test } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { skipRunChecks } from '../../checked-runs.ts';

const counter = defineAgent({
  name: 'counter',
  state: { count: 0 },
  actions: { add: ({ state }) => (state.count += 1) },
});

const syncMs = 5;
const callsEach = 20;

test('a call does not wait for the syncs of other calls', async () => {
  skipRunChecks();
  await using mesh = await simulateMesh({ nodes: 3, validators: 3, latency: { minMs: 0.4, maxMs: 0.6 }, seed: 1 });
  for (const node of mesh.nodes) node.agents.host(counter);
  await mesh.advance(5_000);
  for (const node of mesh.nodes) mesh.slowDisk(node, syncMs);
  const medianAmong = async (callers: number): Promise<number> => {
    const times: number[] = [];
    const calling = Array.from({ length: callers }, async (_, caller) => {
      const agent = mesh.nodes[caller % 3]!.agents.get(counter, `${callers}-${caller}`);
      for (let call = 0; call < callsEach; call++) {
        const began = mesh.now;
        await agent.add();
        times.push(mesh.now - began);
      }
    });
    await Promise.all(calling);
    return times.sort((a, b) => a - b)[times.length >> 1]!;
  };
  const alone = await medianAmong(1);
  expect(alone).toBeLessThan(2.5 * syncMs);
  // With one write in flight, or with replies that wait for all records, it is 2.5 times.
  expect(await medianAmong(16)).toBeLessThan(1.6 * alone);
});
