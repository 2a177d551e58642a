/** `scope: 'home'` reaches the data of `scope: 'zone'`. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const till = (scope: 'zone' | 'home') =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: { sold: 0 },
    actions: {
      async sell({ state, flow }) {
        await flow.lock('drawer', { scope });
        const found = await flow.find({ kind: 'till' }, { scope });
        await flow.sleep(5_000);
        return [++state.sold, found.length];
      },
    },
  });

it('a deploy changes the spelling in the middle of a call', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  const [office, shop] = sim.nodes;
  const before = shop.agents.host(till('zone'));
  await before.get('shop/1').sell();
  const selling = await office.agents.get(till('home'), 'shop/1').sell.start();
  await sim.advance(1_000);
  expect((await shop.coordination.inspect('drawer', { scope: 'home' }))?.name).toBe('zone/shop/drawer');
  await before[Symbol.asyncDispose]();
  const after = shop.agents.host(till('home'));
  expect(await selling.result()).toEqual([2, 1]);
  sim.partition([shop]);
  expect(await after.get('shop/1').sell()).toEqual([3, 1]);
});

it("scope: 'home' is the home's on a node whose zone has another name, and the zone's without a home", async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'eu', zone: 'eu-1a' }], validators: 1 });
  const [office, eu] = sim.nodes;
  await office.coordination.counter('sold', { scope: 'zone' }).add(5);
  expect(await office.coordination.counter('sold', { scope: 'home' }).get()).toBe(5);
  await eu.coordination.counter('sold', { scope: 'home' }).add(1);
  expect(await office.coordination.counter('zone/eu/sold').get()).toBe(1);
  sim.partition([eu]);
  expect(await eu.coordination.counter('sold', { scope: 'home' }).add(1)).toBe(2);
  expect((await eu.coordination.storage({ scope: 'home' })).level).toBe('ok');
  await eu.registry.register('voter', () => 1);
  eu.coordination.voter('voter', () => true);
  const vote = await eu.coordination.propose({ proposal: 1, participants: ['voter'], scope: 'home' });
  expect(vote.outcome).toBe('accepted');
});

it("a node whose zone has a home's name shares that home's locks, and keeps what it has stored", async () => {
  await using sim = await simulateMesh({ nodes: [{ zone: 'eu' }, { home: 'eu' }], validators: 1 });
  const [office, eu] = sim.nodes;
  await office.coordination.counter('sold', { scope: 'zone' }).add(5);
  const held = await eu.coordination.lock('drawer', { scope: 'home' });
  const take = () => office.coordination.lock('drawer', { scope: 'zone', wait: false });
  await expect(take()).rejects.toMatchObject({ code: 'TIMED_OUT' });
  await held.release();
  expect((await take()).token).toBeGreaterThan(held.token);
  sim.partition([eu]);
  expect(await office.coordination.counter('sold', { scope: 'zone' }).get()).toBe(5);
});
