/** Dry runs read the journal of each home. */
import { describe, expect, it } from 'vitest';
import { deploysOf } from '../../../src/base/forwarding.ts';
import { defineAgent, type MeshFlow } from '../../../src/index.ts';
import { checkDeploy } from '../../../src/testing.ts';
import { type Rule, rules, twoHomes } from './two-homes.ts';

const tillOf = (home: Rule, act: (flow: MeshFlow) => unknown) =>
  defineAgent({ name: 'till', home, idleMs: 2_000, state: {}, actions: { act: ({ flow }) => act(flow) } });

const selling = (step: string) => async (flow: MeshFlow) => {
  await using _ = await flow.lock('stock');
  await flow.step(step, () => 1);
  return await flow.event('paid');
};

describe.each(rules)("with home: '%s'", (rule) => {
  const [old, changed] = [tillOf(rule, selling('charge')), tillOf(rule, selling('bill'))];

  it('a check and the doctor find the call that new code breaks, and a rollback rescues it', async () => {
    await using all = await twoHomes(rule, old, { replay: true });
    const { sim, office, east } = all;
    const run = await office.agents.get(old, `${await all.unitIn('east')}/1`).act.start();
    await sim.advance(60_000);
    // The lock has a stand-in, which is no code of the application.
    expect(await office.workflows.list({ workflow: 'quorate.standIn', open: true })).toHaveLength(1);
    expect(await office.workflows.defined()).toEqual([]);
    expect(await checkDeploy(office, old)).toEqual({ runs: 1, states: 1, broken: 0, problems: [], skipped: {} });
    expect((await checkDeploy(office, changed)).problems).toMatchObject([{ id: run.id }]);

    const parked = () => deploysOf(office).parkedCalls(new AbortController().signal);
    expect(await parked()).toEqual({ checked: 1, isWhole: true, silent: [], problems: [] });
    east.agents.host(changed, { replace: true });
    await sim.advance(1_000);
    // The host of the other home has code that fits, but cannot take this call.
    expect((await parked()).problems).toEqual([expect.stringContaining(run.id)]);

    await run.signal('paid', 5);
    await sim.advance(10_000);
    expect((await run.status()).state).toBe('stuck');
    east.agents.host(old, { replace: true });
    await sim.advance(10_000);
    expect(await run.result()).toBe(5);

    await all.cutOff(all.west);
    await expect(checkDeploy(office, old)).rejects.toMatchObject({ code: 'NO_QUORUM', data: { absent: ['west'] } });
    const absent: string[] = [];
    const report = await checkDeploy(office, old, { onAbsent: (home) => absent.push(home) });
    expect([report.broken, absent]).toEqual([0, ['west']]);
  });

  it('the replay of a simulation finds a call that is not deterministic', async () => {
    let count = 0;
    const careless = tillOf(rule, async (flow) => (await flow.step('charge', () => 0)) + count++);
    await using all = await twoHomes(rule, careless, { replay: true });
    const call = all.office.agents.get(careless, `${await all.unitIn('east')}/1`).act();
    await expect(call).rejects.toThrow('would come out differently after a crash');
  });
});
