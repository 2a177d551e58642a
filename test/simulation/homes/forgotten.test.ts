/** A home that was forgotten while it was cut off comes back. */

import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { resolveSimulation } from '../../../src/testing/options.ts';
import { SimulatedDisk } from '../../../src/testing/simulated-disk.ts';
import { startSimulation } from '../../../src/testing/simulation.ts';
import { half } from '../seeds.ts';

const homes = {
  site: { rule: 'byKey', node: { mode: 'hybrid', zone: 'b' }, size: 1 },
  region: { rule: 'byKey', node: { home: 'b' }, size: 3 },
  shard: { rule: 'spread', node: { home: 'b' }, size: 1 },
} as const;
const keys = Array.from({ length: 10 }, (_, at) => `b/${at}`);
const briefly = { timeoutMs: 5_000 };
const dissolved = { code: 'NO_VALIDATORS', data: { reason: 'home-dissolved' } };
const forgotten = expect.objectContaining({ level: 'fail', found: expect.stringContaining('has been forgotten') });

describe.each(half(Object.entries(homes)))('a forgotten %s', (_, { rule, node, size }) => {
  /** Ten agents of the home 'b' are awake. An alarm and a run keep counting in `effects`. */
  async function givenUp() {
    const effects = { alarms: 0, steps: 0 };
    const logged: string[] = [];
    const quiet = () => {};
    const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void logged.push(text) };
    const account = defineAgent({
      name: 'account',
      home: rule,
      idleMs: 3_600_000,
      state: { sum: 0 },
      actions: {
        add: ({ state }, amount: number) => (state.sum += amount),
        ring: ({ flow }) => flow.step('ring', () => ++effects.alarms),
        arm: ({ alarms }) => alarms.set('ring', { everyMs: 10_000, method: 'ring' }),
        async work({ flow }) {
          for (;;) await flow.sleep(10_000).then(() => flow.step('work', () => ++effects.steps));
        },
      },
      queries: { sum: ({ state }) => state.sum },
    });
    const nodes = [{ logger }, { logger, home: 'a' }, ...Array(size + 1).fill({ logger, ...node })];
    let isWiped = false;
    const sim = await startSimulation(resolveSimulation({ nodes, validators: 1 }), () =>
      isWiped ? { homeFiles: new SimulatedDisk({ now: () => 0, wallNow: () => 2e12 }) } : {},
    );
    const [root, a, ...members] = sim.nodes as [Mesh, Mesh, ...Mesh[]];
    const spare = members.pop() as Mesh;
    await spare.stop();
    for (const member of members) member.agents.host(account);
    await sim.advance(size * 20_000);
    await Promise.all(keys.map((key) => root.agents.get(account, key).add(100)));
    await root.agents.get(account, 'b/alarm').arm();
    await root.agents.get(account, 'b/run').work.start();
    const log = a.streams.get('account/b/0/log');
    await log.append('before');
    a.agents.host(account);
    sim.partition(members);
    await sim.advance(40_000);
    await root.homes.forget('b');
    return {
      sim,
      root,
      members,
      account,
      effects,
      logged,
      log,
      async foundAnew(): Promise<Mesh> {
        isWiped = true;
        const host = await sim.restart(spare);
        host.agents.host(account);
        return host;
      },
      /** Resolves with the distinct sums or error codes. */
      async addVia(mesh: Mesh): Promise<unknown[]> {
        const calls = keys.map((key) => mesh.agents.get(account, key).add(1, briefly));
        return [...new Set(await Promise.all(calls.map((call) => call.catch(({ code }) => code))))];
      },
      [Symbol.asyncDispose]: () => sim.stop(),
    };
  }

  it('confirms nothing more, also after a restart without the root', async () => {
    await using all = await givenUp();
    const { sim, root, members, account, effects } = all;
    const [b] = members as [Mesh];
    sim.heal();
    while (!root.homes.list().some(({ name }) => name === 'b')) await sim.advance(20);
    expect(await all.addVia(root)).toEqual([rule === 'byKey' ? 'NO_VALIDATORS' : 1]);
    await sim.advance(3_000);
    const before = { ...effects };
    expect(Math.min(before.alarms, before.steps)).toBeGreaterThan(0);
    expect(await all.addVia(b)).toEqual([rule === 'byKey' ? 'CONFLICT' : 2]);
    if (rule === 'spread') await all.log.append('after');
    else expect(await b.agents.inspect('account/b/0')).toMatchObject({ state: { sum: 100 } });
    await sim.advance(40_000);
    for (const mesh of [root, ...members]) expect(mesh.health().findings).toContainEqual(forgotten);

    sim.partition(members);
    for (const member of members) await member.stop();
    const back = (await Promise.all(members.map((member) => sim.restart(member)))) as [Mesh];
    for (const member of back) member.agents.host(account);
    await expect(back[0].homes.at('b').coordination.map('zone/b/stock').set('tea', 1)).rejects.toMatchObject(dissolved);
    await sim.advance(30_000);
    expect(await all.addVia(back[0])).toEqual([rule === 'byKey' ? 'CONFLICT' : 'NOT_DELIVERED']);
    expect(back[0].health().findings).toContainEqual(forgotten);
    expect([effects, all.logged.filter((text) => !text.includes('has been forgotten'))]).toEqual([before, []]);
  });

  it('gives way to the group that has taken its name', async () => {
    await using all = await givenUp();
    const { sim, root, members } = all;
    await sim.advance(120_000);
    const successor = await all.foundAnew();
    await sim.advance(30_000);
    expect(await all.addVia(root)).toEqual([1]);
    sim.heal();
    await sim.advance(100_000);
    expect([await all.addVia(root), await all.addVia(successor)]).toEqual([[2], [3]]);
    for (const mesh of members) expect(mesh.health().findings).toContainEqual(forgotten);
  });
});
