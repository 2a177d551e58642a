import { expect, test } from 'vitest';
import { simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

test.each(['skip', 'queue'] as const)(
  "an old tick that holds up a schedule is named, with overlap '%s'",
  async (overlap) => {
    const warnings: string[] = [];
    await using sim = await simulateMesh({
      nodes: [{ logger: { ...quiet, warn: (text) => void warnings.push(text) } }],
    });
    const [{ schedules, workflows }] = sim.nodes as [(typeof sim.nodes)[number]];
    const stalled = () => Array.fromAsync(schedules.list({ stalled: true }));
    let runs = 0;
    workflows.define('report', (flow) => flow.step('send', () => ++runs));
    await schedules.set('nightly', { everyMs: 60_000, workflow: 'reprot', overlap });
    await sim.advance(90_000);
    const id = (await schedules.get('nightly'))?.recent[0]?.id as string;
    await schedules.set('nightly', { everyMs: 60_000, workflow: 'report', overlap });
    await sim.advance(300_000);
    expect(await stalled()).toEqual([]);

    await sim.advance(600_000);
    const problemText = `quorate workflows cancel '${id}'`;
    const problem = { code: 'TIMED_OUT', message: expect.stringContaining(problemText) };
    expect(await stalled()).toMatchObject([{ name: 'nightly', state: 'stalled', problem }]);
    expect(warnings.filter((text) => text.includes('nightly'))).toEqual([
      expect.stringContaining(`Run '${id}' cannot go on. No live node defines workflow 'reprot'`),
      expect.stringContaining(problemText),
    ]);

    expect(runs).toBe(0);
    await workflows.get(id).cancel();
    expect(await stalled()).toEqual([]);
    await sim.advance(60_000);
    expect([runs > 0, (await schedules.get('nightly'))?.state]).toEqual([true, 'active']);
  },
);
