/** The work of supervision does not grow with the number of agents. Work is the number of calls of any function in src. */
import { Session } from 'node:inspector/promises';
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

async function callCounter() {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  return {
    async during(work: () => Promise<unknown>): Promise<number> {
      await session.post('Profiler.takePreciseCoverage'); // It resets the counts.
      await work();
      const { result } = await session.post('Profiler.takePreciseCoverage');
      const functions = result.filter(({ url }) => /\/src\/(agents|crdt|protocols\/(registry|sharing))\//.test(url));
      return functions
        .flatMap((script) => script.functions)
        .reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0);
    },
    [Symbol.dispose]: () => session.disconnect(),
  };
}

it('starts, calls that find no agent, and rounds cost the same beside 400 agents and 200 waiting callers', async () => {
  using calls = await callCounter();
  await using mesh = await simulateMesh({ nodes: 2, validators: 1, seed: 1 });
  const [node] = mesh.nodes as [Mesh, Mesh];
  for (const { agents } of mesh.nodes) {
    agents.define('chat', () => () => null, {
      requires: { memoryMB: 1 },
      placement: { apart: ['other'], strategy: (candidate) => -candidate.agents.size },
    });
  }
  await mesh.advance(2_000);
  const start = () => node.agents.start('chat');
  const measure = async () => {
    await mesh.advance(11_000);
    const starts = await calls.during(async () => {
      for (let n = 0; n < 20; n++) await start();
    });
    // A miss looks at the starts that have not settled, and their number depends on timing.
    await mesh.advance(11_000);
    return {
      starts,
      misses: await calls.during(async () => {
        for (let n = 0; n < 20; n++) await expect(node.call({ kind: 'nobody' }, null)).rejects.toThrow('No callable');
      }),
      rounds: await calls.during(() => mesh.advance(60_000)),
    };
  };
  await start();
  // All of them wait for one agent, so that the rounds have one to check.
  const giveUp = new AbortController();
  const wait = () => node.agents.start('unhosted', { id: 'late', signal: giveUp.signal, timeoutMs: 600_000 });
  const waiting = [wait()];
  const few = await measure();
  await Promise.all(Array.from({ length: 400 }, start));
  waiting.push(...Array.from({ length: 200 }, wait));
  const many = await measure();
  giveUp.abort();
  await Promise.allSettled(waiting);
  for (const part of ['starts', 'misses', 'rounds'] as const) {
    expect(few[part], part).toBeGreaterThan(100);
    expect(many[part], part).toBeLessThan(1.2 * few[part]);
  }
});
