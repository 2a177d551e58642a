/** A step that is running while its machine sleeps for longer than a lease. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { minute } from './machines.ts';

type Ask = () => Promise<string>;

const starts = {
  action(mesh: Mesh, ask: Ask) {
    const asker = defineAgent({ name: 'asker', state: {}, actions: { ask: ({ flow }) => flow.step('ask', ask) } });
    return mesh.agents.host(asker).get('one').ask.start();
  },
  workflow: (mesh: Mesh, ask: Ask) => mesh.workflows.define('asker', (flow) => flow.step('ask', ask)).start(undefined),
};

describe.each(['action', 'workflow'] as const)('in a sleeping machine, the step of one %s', (kind) => {
  /** On macOS the monotonic clock runs on while the machine sleeps, as it does for a paused process. */
  async function sleepDuring(ask: Ask) {
    const log = vi.fn();
    const logger = { debug: vi.fn(), info: log, warn: log, error: log };
    const sim = await simulateMesh({ nodes: [{ logger }], validators: 1 });
    onTestFinished(() => sim.stop());
    const mesh = sim.nodes[0] as Mesh;
    const run = await starts[kind](mesh, ask);
    await sim.advance(5_000);
    expect(ask).toHaveBeenCalledOnce();
    sim.pause(mesh);
    await sim.advance(10 * minute);
    sim.resume(mesh);
    await sim.advance(4_000);
    return { run, log };
  }

  it('is neither blamed nor repeated if it ends soon after', async () => {
    const answer = Promise.withResolvers<string>();
    const ask = vi.fn(() => answer.promise);
    const { run, log } = await sleepDuring(ask);
    answer.resolve('yes');
    expect(await run.result()).toBe('yes');
    expect(ask).toHaveBeenCalledOnce();
    expect(log.mock.calls.join()).not.toMatch(/block/);
  });

  it('is repeated if it hangs on a connection that did not survive', async () => {
    const ask = vi.fn(async () => 'second').mockReturnValueOnce(new Promise(() => undefined));
    const { run } = await sleepDuring(ask);
    expect(await run.result()).toBe('second');
  });
});
