import { expect, it } from 'vitest';
import type { Flow } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const dayMs = 86_400_000;
const waits: Record<string, (flow: Flow, signal: AbortSignal) => Promise<unknown>> = {
  sleep: (flow, signal) => flow.sleep(dayMs, { signal }),
  event: (flow, signal) => flow.event('never', { signal }),
  approval: (flow, signal) => flow.approve('pay', 1, { signal, timeoutMs: dayMs }),
  retry: (flow, signal) =>
    flow
      .step('busy', () => JSON.parse('busy'), { signal, retries: 9, backoffMs: dayMs })
      .catch(({ cause }) => Promise.reject(cause)),
};

it.each(Object.entries(waits))('ends the wait for a %s at an abort, and a replay finds the same', async (_, wait) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const abort = new AbortController();
  const seen: unknown[] = [];
  const workflow = sim.nodes[0].workflows.define('waits', async (flow) => {
    const signal = seen.length === 0 ? abort.signal : new AbortController().signal;
    seen.push(await wait(flow, signal).catch(({ name, cause }) => `${name}: ${cause.message}`));
    await flow.step('next', () => undefined);
    if (seen.length === 1) await flow.replay();
  });
  const [run, began] = [await workflow.start(), sim.now];
  await sim.advance(1_000);
  abort.abort(new Error('enough'));
  await run.result();
  expect(seen).toEqual(['AbortError: enough', 'AbortError: enough']);
  expect(sim.now - began).toBeLessThan(10_000);
});

it('asks again in a rerun of a run whose question was aborted', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  let signal: AbortSignal | undefined = AbortSignal.abort();
  const run = await sim.nodes[0].workflows.define('asks', (flow) => flow.approve('pay', 1, { signal })).start();
  await expect(run.result()).rejects.toThrow('aborted');
  signal = undefined;
  const again = await run.rerun();
  await sim.advance(1_000);
  expect((await again.status()).waitsFor).toMatchObject([{ name: 'pay' }]);
});

it('replays on the same node with a new token, after the running steps, and never without end', async () => {
  await using sim = await simulateMesh({ nodes: 4 });
  const turns: (readonly [node: number, token: number])[] = [];
  let slowRuns = 0;
  for (const [node, mesh] of sim.nodes.entries()) {
    mesh.workflows.define('again', async (flow) => {
      turns.push([node, flow.token]);
      const slow = flow.step('slow', () => sim.advance(30_000).then(() => ++slowRuns));
      await flow.step('quick', () => undefined);
      await Promise.all([slow, flow.replay()]);
    });
  }
  await sim.advance(1_000);
  await expect((await sim.nodes[0].workflows.start('again')).result()).rejects.toThrow('would never end');
  expect([turns.length, turns[1]?.[0], slowRuns]).toEqual([2, turns[0]?.[0], 1]);
  expect(turns[1]?.[1]).toBeGreaterThan(turns[0]?.[1] ?? Number.NaN);
});
