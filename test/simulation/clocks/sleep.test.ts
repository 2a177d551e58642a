/** On macOS the monotonic clock runs on while the machine sleeps, as it does for a paused process. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { minute } from './machines.ts';

it('does not blame a step that waits while its machine sleeps', async () => {
  const log = vi.fn();
  const logger = { debug: vi.fn(), info: log, warn: log, error: log };
  const sim = await simulateMesh({ nodes: [{ logger }], validators: 1 });
  onTestFinished(() => sim.stop());
  const mesh = sim.nodes[0] as Mesh;
  const answer = Promise.withResolvers<string>();
  const ask = vi.fn(() => answer.promise);
  const asker = defineAgent({ name: 'asker', state: {}, actions: { ask: ({ flow }) => flow.step('ask', ask) } });
  mesh.agents.host(asker);
  const run = await mesh.agents.get(asker, 'one').ask.start();
  await sim.advance(5_000);
  expect(ask).toHaveBeenCalledOnce();
  sim.pause(mesh);
  await sim.advance(10 * minute);
  sim.resume(mesh);
  await sim.advance(20_000);
  answer.resolve('yes');
  expect(await run.result()).toBe('yes');
  expect(log.mock.calls.join()).not.toMatch(/block/);
});
