/** The groups of homes: their members, and the outsiders that follow them on demand. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import type { Host } from '../../../src/node/host.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import { resolveSimulation, type SimulatedNodeOptions } from '../../../src/testing/options.ts';
import { SimulatedDisk } from '../../../src/testing/simulated-disk.ts';
import { startSimulation } from '../../../src/testing/simulation.ts';

const eu = { home: 'eu' };
const patiently = { timeoutMs: 120_000 };
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: { sell: ({ state }) => ++state.sold },
});
const salesOf = (mesh: Mesh, home = 'eu') => mesh.coordination.counter(`zone/${home}/sales`);
const groupOf = (mesh: Mesh) => mesh.coordination.status().zone?.group;

/** Starts a mesh that notes its channels with outsiders, and whose nodes can lose the files of their home. */
async function start<const Nodes extends readonly SimulatedNodeOptions[]>(nodes: Nodes, seed = 1) {
  const [errors, warnings, channels] = [[] as string[], [] as string[], [] as Channel[]];
  const frames: string[] = [];
  const wiped = new Set<string>();
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: warnings.push.bind(warnings), error: errors.push.bind(errors) };
  const extend = ({ network, identity }: Host): Partial<Host> => {
    const open = network.open.bind(network);
    network.open = async (...asked) => {
      const channel = await open(...asked);
      if (!/\/(outsider|home\/.*)$/.test(channel.protocol)) return channel;
      const send = channel.send.bind(channel);
      channel.send = (frame) => frames.push(channel.protocol) > 0 && send(frame);
      channels.push(channel);
      return channel;
    };
    return wiped.has(identity.id) ? { homeFiles: new SimulatedDisk({ now: () => 0, wallNow: () => 2e12 }) } : {};
  };
  const options = resolveSimulation({
    seed,
    nodes: nodes.map((node) => ({ logger, ...node }) as SimulatedNodeOptions),
  });
  const sim = await startSimulation(options, extend);
  const until = async (holds: () => boolean): Promise<void> => {
    for (const end = sim.now + 600_000; !holds(); await sim.advance(500)) expect(sim.now).toBeLessThan(end);
  };
  await until(() => sim.nodes.every((node) => node.status().home === undefined || groupOf(node) !== undefined));
  await sim.advance(1_000);
  return {
    sim,
    nodes: sim.nodes as { readonly [Index in keyof Nodes]: Mesh },
    errors,
    warnings,
    channels,
    frames,
    until,
    restartEmpty(node: Mesh): Promise<Mesh> {
      wiped.add(node.id);
      return sim.restart(node);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
}

describe('the members of a home', () => {
  it('span failure zones, get three validators, and keep their data when all crash', async () => {
    const inZone = (zone: string) => ({ home: 'shard', zone });
    await using all = await start([inZone('a'), inZone('b'), inZone('c'), {}]);
    const [first, second, third, office] = all.nodes;
    expect(first.status()).toMatchObject({ home: 'shard', zone: 'a' });
    expect(office.coordination.status().validators).toEqual([office.id]);
    await all.until(() => first.coordination.status().zone?.present.length === 3);
    expect(await salesOf(office, 'shard').add(1)).toBe(1);
    // The zone is not the home, so its scope stays in the root.
    await first.coordination.counter('sales', { scope: 'zone' }).add(7);
    for (const node of [first, second, third]) all.sim.crash(node);
    expect(await salesOf(office, 'a').get()).toBe(7);
    for (const node of [third, second]) await all.sim.restart(node);
    expect(await salesOf(office, 'shard').add(1, patiently)).toBe(2);
    expect(all.errors).toEqual([]);
  });

  it('validate the root too, and decide for their zone without it', async () => {
    await using all = await start([eu, { home: 'us' }, { home: 'us' }]);
    const [one, two, three] = all.nodes;
    expect(one.status()).toMatchObject({ home: 'eu', zone: 'eu' });
    expect(one.coordination.status().validators).toHaveLength(3);
    expect(groupOf(two)).toBe(groupOf(three));
    all.sim.partition([one]);
    expect(await one.coordination.counter('sales', { scope: 'zone' }).add(3)).toBe(3);
    all.sim.heal();
    expect(await salesOf(three).get(patiently)).toBe(3);
  });

  it('found one group, though they reach only the root', async () => {
    await using all = await start([{}, eu, eu, eu]);
    const [, ...members] = all.nodes;
    for (const node of members) await node.stop();
    all.sim.partition([members[0]], [members[1], members[2]]);
    const restarted = await Promise.all(members.map(all.restartEmpty));
    const groups = () => new Set(restarted.map(groupOf).filter((group) => group !== undefined));
    await all.sim.advance(120_000);
    expect(groups().size).toBe(1);
    all.sim.heal();
    await all.until(() => restarted.every((node) => groupOf(node) !== undefined));
    expect(groups().size).toBe(1);
  });

  it('found no group while its validator is cut off', async () => {
    await using all = await start([{}, eu, eu]);
    const [office, validator, other] = all.nodes;
    await salesOf(office).add(1);
    all.sim.pause(validator);
    const empty = await all.restartEmpty(other);
    await all.sim.advance(20_000);
    expect(groupOf(empty)).toBeUndefined();
    all.sim.resume(validator);
    expect(await salesOf(empty).get(patiently)).toBe(1);
  });

  it('found no empty group in the place of one that the root lists, until that is given up', async () => {
    await using all = await start([{}, eu, eu]);
    const [office, validator, other] = all.nodes;
    expect(await validator.agents.host(till).get('eu/1').sell()).toBe(1);
    await all.sim.advance(5_000);
    await other.stop();
    await validator.stop();
    const empty = await all.restartEmpty(other);
    await all.sim.advance(120_000);
    expect(groupOf(empty)).toBeUndefined();
    expect(all.warnings.filter((text) => `${text}`.includes('quorate homes forget eu'))).toHaveLength(1);
    await expect(salesOf(empty).get()).rejects.toMatchObject({ code: 'NO_VALIDATORS', data: { home: 'eu' } });
    expect(empty.health().ready).toBe(false);
    expect(
      empty
        .health()
        .findings.map(({ advice }) => advice)
        .join(),
    ).toContain('quorate homes forget eu');
    await office.homes.forget('eu');
    await all.until(() => groupOf(empty) !== undefined);
  });

  it('let the younger of two groups give way, and outsiders follow the one that prevails', async () => {
    await using all = await start([{}, eu, eu]);
    const [office, older, other] = all.nodes;
    await salesOf(office).add(10);
    await other.stop();
    await older.stop();
    const younger = await all.restartEmpty(other);
    await all.until(() => groupOf(younger) !== undefined);
    await all.sim.advance(1_000);
    expect(await salesOf(office).add(1)).toBe(1);
    await all.sim.advance(120_000);
    await all.sim.restart(older);
    await all.until(() => younger.coordination.status().zone?.rival?.stands === true);
    await expect(salesOf(younger).add(1)).rejects.toMatchObject({ data: { reason: 'two-groups' } });
    expect(younger.health().findings).toContainEqual(
      expect.objectContaining({ level: 'fail', found: expect.stringContaining("'eu'") }),
    );
    expect(await salesOf(office).add(1)).toBe(11);
  });
});

describe('an outsider', () => {
  it('reads the runs of any other home', async () => {
    await using all = await start([{}, eu, { mode: 'hybrid', zone: 'shop' }]);
    for (const host of all.nodes.slice(1)) {
      const tills = host.agents.host(till);
      await all.sim.advance(1_000);
      const { id } = await tills.get(`${host.status().home}/1`).sell.start();
      for (const node of all.nodes) expect(await node.workflows.get(id).result(patiently)).toBe(1);
    }
    expect(all.errors).toEqual([]);
  });

  it.each([
    ['without a home', {}],
    ['of another home', { home: 'us' }],
    ['that is a hybrid member', { mode: 'hybrid', zone: 'shop' }],
  ] as const)('%s gets events, certificates and large values', async (_, options) => {
    await using all = await start([{}, eu, eu, eu, options]);
    const [, member, , , outsider] = all.nodes;
    await all.until(() => member.coordination.status().zone?.present.length === 3);
    const [theirs, ours] = [member, outsider].map((node) => node.coordination.map<string>('zone/eu/files'));
    const [up, down] = ['u'.repeat(3 << 20), 'd'.repeat(200_000)];
    await ours?.set('up', up);
    expect((await theirs?.get('up'))?.value === up).toBe(true);
    const next = ours?.watch({ key: 'down' })[Symbol.asyncIterator]().next();
    await all.sim.advance(120_000);
    const sentAt = all.sim.now;
    await theirs?.set('down', down);
    expect((await next)?.value.value === down).toBe(true);
    expect(all.sim.now - sentAt).toBeLessThan(200);

    await outsider.registry.register('judge', () => 0);
    outsider.coordination.voter('judge', () => ({ accept: true }));
    const decision = await outsider.coordination.propose({ id: 'zone/eu/plan', participants: ['judge'], proposal: 1 });
    expect(Buffer.from((await decision.certificate()).group).toString('hex')).toBe(groupOf(member));
    expect(member.coordination.status().zone?.validators).not.toContain(outsider.id);
    expect(all.errors).toEqual([]);
  });

  it('may be in the zone that has the name of the home', async () => {
    await using all = await start([{ zone: 'eu' }, eu]);
    const [outsider, member] = all.nodes;
    expect(await outsider.homes.at('eu').validators.health()).toMatchObject([
      { id: member.id, health: { active: true } },
    ]);
  });

  it('fails at once while the home is cut off, and recovers', async () => {
    await using all = await start([{}, eu, {}]);
    const [used, member, unused] = all.nodes;
    await salesOf(used).add(1);
    all.sim.partition([member]);
    await all.sim.advance(20_000);
    const since = all.sim.now;
    for (const outsider of [used, unused]) {
      const message = expect.stringContaining("the home 'eu'");
      await expect(salesOf(outsider).add(1)).rejects.toMatchObject({
        code: 'NO_QUORUM',
        message,
        data: { home: 'eu' },
      });
    }
    expect(all.sim.now).toBe(since);
    const waiting = [used, unused].map((outsider) => salesOf(outsider).add(1, { timeoutMs: 600_000 }));
    await all.sim.advance(180_000);
    all.sim.heal();
    expect((await Promise.all(waiting)).sort()).toEqual([2, 3]);
  });

  it('has no channel before its first use or while it is idle, and then finds the new validators', async () => {
    await using all = await start([{}, eu, eu, eu]);
    const [office, founder, second] = all.nodes;
    expect(all.channels).toEqual([]);
    await (await office.coordination.lock('zone/eu/door')).release();
    await office.coordination.map('zone/eu/files').set('large', 'x'.repeat(200_000));
    expect(second.coordination.status().zone?.validators).toEqual([founder.id]);
    await all.sim.advance(100_000);
    const [opened, sent] = [all.channels.length, all.frames.length];
    // Only these channels make a node keep its connection.
    expect(all.channels.filter(({ closed, protocol }) => !closed && /pbft|coordination/.test(protocol))).toEqual([]);
    await all.until(() => second.coordination.status().zone?.present.length === 3);
    all.sim.crash(founder);
    await all.sim.advance(600_000);
    expect([all.channels.length, all.frames.length]).toEqual([opened, sent]);
    const since = all.sim.now;
    expect(await salesOf(office).add(1)).toBe(1);
    expect(all.sim.now - since).toBeLessThan(1_000);
  });
});
