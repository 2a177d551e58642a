/** One message to many agents while their nodes crash, stand still and are cut off: each agent has one outcome, and it tells the truth. */
import { expect, test } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';

const agentsPerNode = 15;

test.each(seeds(10))('a node dies in between (seed %i)', async (seed) => {
  await using mesh = await simulateMesh({ nodes: 4, seed });
  const rng = seededRng(seed);
  const [caller, victim, paused] = mesh.nodes;
  const runs = new Map<string, number>();
  for (const node of mesh.nodes) {
    for (let index = 0; index < agentsPerNode; index++) {
      const id = `${node.status().name}-${index}`;
      const handler = async (): Promise<string> => {
        runs.set(id, (runs.get(id) ?? 0) + 1);
        await mesh.advance(rng.below(200));
        return id;
      };
      await node.registry.register(id, handler, { capabilities: ['work'] });
    }
  }
  while (caller.registry.count() < 4 * agentsPerNode) await mesh.advance(10);

  const answers = caller.callAll<string>({ capabilities: 'work' }, null, { concurrency: 8, timeoutMs: 20_000 });
  const expected = answers.agents.toSorted();
  const crashAfter = rng.below(expected.length);
  const answered: string[] = [];
  const failed: string[] = [];
  for await (const answer of answers) {
    if (answered.length + failed.length === crashAfter) {
      mesh.crash(victim);
      mesh.pause(paused);
      void mesh.advance(1_000).then(() => mesh.resume(paused));
    }
    const { agent } = answer;
    if (answer.ok) expect(answer.value).toBe(agent);
    else if (answer.error.code !== 'UNKNOWN_OUTCOME') expect(runs.has(agent), `${answer.error}`).toBe(false);
    (answer.ok ? answered : failed).push(agent);
  }
  expect([...answered, ...failed].sort()).toEqual(expected);
  expect(expected).toHaveLength(4 * agentsPerNode);
  for (const agent of answered) expect(runs.get(agent)).toBe(1);
  // Only the agents of the crashed node may fail: the others are there, if late.
  for (const agent of failed) expect(agent.slice(0, agent.lastIndexOf('-'))).toBe(victim.status().name);
});
