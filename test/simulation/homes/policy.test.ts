/** Only hosts give a kind its home, and only they speak for its agents. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { type Rule, rules, twoHomes } from './two-homes.ts';

const till = (options: { home?: Rule; hosts?: readonly Mesh['id'][] } = {}) =>
  defineAgent({
    name: 'till',
    ...options,
    state: { sold: 0 },
    actions: {
      sell: ({ state }) => ++state.sold,
      meet: ({ flow }, as: string) => flow.arrive('run', { participants: [as], as }),
    },
  });
const threeNodes = () => simulateMesh({ nodes: [{}, { home: 'eu' }, {}], validators: 1 });

describe.each(rules)('home: %s', (home) => {
  it('in a handle changes nothing, even with a call', async () => {
    await using sim = await threeNodes();
    const [office, , script] = sim.nodes;
    const selling = script.agents.get(till({ home }), 'eu/1').sell();
    await sim.advance(3_000);
    office.agents.host(till({ hosts: [office.id] }));
    expect([await selling, await script.homes.of('till/eu/1')]).toEqual([1, '']);
  });

  it('in a definition that is refused as a duplicate changes nothing', async () => {
    await using sim = await threeNodes();
    const [office] = sim.nodes;
    office.agents.host(till());
    expect(() => office.agents.host(till({ home }))).toThrow('already');
    await sim.advance(3_000);
    expect(await office.homes.unset('till')).toBe(false);
  });

  it('in a handle lets a call wait for the first host', async () => {
    await using sim = await threeNodes();
    const [office, eu] = sim.nodes;
    const selling = office.agents.get(till({ home }), 'eu/1').sell();
    await sim.advance(8_000);
    eu.agents.host(till({ home }));
    expect([await selling, await office.homes.of('till/eu/1')]).toEqual([1, 'eu']);
  });

  async function afterMistake() {
    const sim = await threeNodes();
    const [office, , script] = sim.nodes;
    const draft = script.agents.host(till({ home }));
    await sim.advance(15_000);
    await expect(office.homes.unset('till')).rejects.toThrow('Stop such hosts first');
    await draft[Symbol.asyncDispose]();
    await sim.advance(1_000);
    return sim;
  }

  it('is removed by a validator, and no node that remembers it brings it back', async () => {
    await using sim = await afterMistake();
    const [office, eu, script] = sim.nodes;
    sim.crash(script);
    await expect(eu.homes.unset('till')).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
    expect(await office.homes.unset('till')).toBe(true);
    await sim.restart(script);
    await sim.advance(30_000);
    expect(await office.homes.unset('till')).toBe(false);
    office.agents.host(till());
    for (const [at, node] of sim.nodes.entries()) expect(await node.agents.get(till(), 'eu/1').sell()).toBe(at + 1);
    expect(await office.access.assignHosts('till', [office.id])).toEqual({ state: 'decided' });
  });

  it.each(rules)('can be followed by %s, which stays once it is used', async (next) => {
    await using sim = await afterMistake();
    const [office, eu] = sim.nodes;
    await office.homes.unset('till');
    await sim.advance(1_000);
    expect(
      await eu.agents
        .host(till({ home: next }))
        .get('eu/1')
        .sell(),
    ).toBe(1);
    expect(await office.homes.of('till/eu/1')).toBe('eu');
    await expect(office.homes.unset('till')).rejects.toThrow("the home 'eu' has used it");
    sim.crash(eu);
    await sim.advance(20_000);
    await expect(office.homes.unset('till')).rejects.toMatchObject({ data: { home: 'eu' } });
  });

  it("lets only the hosts of an agent's home vote, bid and arrive for it", async () => {
    await using all = await twoHomes(home, till({ home }));
    const { sim, office, east, west } = all;
    const unit = await all.unitIn('east');
    const [as, westUnit] = [`till/${unit}/1`, await all.unitIn('west')];
    const terms = { resource: 1, bidMs: 60_000, mechanism: 'sealedBidFirstPrice' } as const;
    const deciding = office.coordination.propose({ id: 'vote', participants: [as], proposal: 1, deadlineMs: 60_000 });
    await sim.advance(1_000);
    await office.agents.stop(as);
    const speak = ({ coordination, agents }: Mesh, neighbour: string): Promise<unknown>[] => [
      coordination.vote('vote', { as, accept: true }),
      coordination.auction({ id: 'named', ...terms, bidders: [as] }).then((auction) => auction.bid(1, { as })),
      coordination.auction({ id: 'open', ...terms }).then((auction) => auction.bid(1, { as })),
      coordination.barrier({ id: 'node', participants: [as] }).then((barrier) => barrier.arrive({ as })),
      agents.get(till({ home }), `${neighbour}/2`).meet(as),
    ];
    for (const stranger of [office, west]) {
      const outcomes = await Promise.all(speak(stranger, westUnit).map((one) => one.catch(String)));
      expect(outcomes).toEqual(Array(5).fill(expect.stringContaining('cannot speak for')));
    }
    await office.agents.stop(as);
    await Promise.all(speak(east, unit));
    expect((await deciding).votes).toMatchObject([{ node: east.id }]);
  });
});

it('a removed rule returns for a site that has used it before it heard of that', async () => {
  await using sim = await simulateMesh({ nodes: [{}, {}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  sim.crash(sim.nodes[2]); // The root has not heard of its home yet.
  const [office, laptop] = sim.nodes;
  const draft = laptop.agents.host(till({ home: 'byKey' }));
  await sim.advance(5_000);
  await draft[Symbol.asyncDispose]();
  await sim.advance(1_000);
  sim.partition([office]);
  const shop = await sim.restart(sim.nodes[2]);
  await sim.advance(30_000);
  expect(await shop.agents.host(till()).get('shop/1').sell()).toBe(1);
  expect(await office.homes.unset('till')).toBe(true);
  sim.heal();
  await sim.advance(60_000);
  expect(await office.agents.get(till(), 'shop/1').sell()).toBe(2);
});

it('a used spread kind can be retired, and returns only as one, with the homes of its keys', async () => {
  await using sim = await simulateMesh({
    nodes: [{ logLevel: 'silent' }, { home: 'eu' }, { home: 'us' }],
    validators: 1,
  });
  const [office, eu, us] = sim.nodes;
  const retire = () => office.homes.unset('till', { retire: true });
  const tills = eu.agents.host(till({ home: 'spread' }));
  const keys = [...'abcdef'];
  for (const key of keys) await tills.get(key).sell();
  await expect(retire()).rejects.toThrow('first delete');
  for (const key of keys) await office.agents.delete(`till/${key}`);
  await sim.advance(5_000);
  await expect(retire()).rejects.toThrow('Stop such hosts first');
  await tills[Symbol.asyncDispose]();
  await sim.advance(5_000);
  await expect(office.homes.unset('till')).rejects.toThrow("use the option 'retire'");
  expect(await retire()).toBe(true);
  await sim.advance(30_000);
  expect(await retire()).toBe(false);

  const inRoot = office.agents.host(till());
  await expect(inRoot.get('a').sell()).rejects.toThrow("the kind 'till' has a home");
  await inRoot[Symbol.asyncDispose]();

  for (const node of [eu, us]) node.agents.host(till({ home: 'spread' }));
  await sim.advance(5_000);
  for (const key of keys)
    expect([await us.agents.get(till(), key).sell(), await us.homes.of(`till/${key}`)]).toEqual([1, 'eu']);
});
