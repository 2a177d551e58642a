/** The root keeps the rule of each kind, and nodes remember it. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const till = (options: { home?: 'byKey' | 'spread'; name?: string; hosts?: readonly Mesh['id'][] } = {}) =>
  defineAgent({ name: 'till', ...options, state: { sold: 0 }, actions: { sell: ({ state }) => ++state.sold } });
const inZones = till({ home: 'byKey' });
const officeAndShop = () => simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
const findingOf = (mesh: Mesh) => mesh.health().findings.find(({ check }) => check === 'home rules');

it('refuses a home beside hosts, and for a kind whose name leaves no room for that of a home', async () => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [{ agents, id }] = sim.nodes;
  expect(() => agents.host(till({ home: 'byKey', hosts: [id] }))).toThrow(/cannot be given with hosts/);
  expect(() => agents.host(till({ home: 'spread', name: 'a'.repeat(31) }))).toThrow(/at most 30/);
});

it('is remembered, with the names of homes, by nodes that restart alone and host nothing', async () => {
  await using sim = await officeAndShop();
  await sim.nodes[1].agents.host(inZones).get('shop/1').sell();
  await sim.advance(5_000);
  sim.partition([sim.nodes[1]]);
  for (const round of [1, 2]) {
    for (const node of [...sim.nodes]) {
      sim.crash(node);
      expect(await (await sim.restart(node)).homes.of('till/shop/1'), `round ${round}`).toBe('shop');
    }
    await sim.advance(120_000);
  }
  await expect(sim.nodes[0].agents.deleteAll('till')).rejects.toThrow(/shop/);
  await sim.nodes[0].homes.forget('shop');
  expect(await sim.nodes[0].agents.deleteAll('till')).toBe(0);
  await expect(sim.nodes[0].homes.of('till/shop/1')).rejects.toMatchObject({ code: 'NO_VALIDATORS' });
});

it('that a site has used offline is reported, and hides no agent of the root', async () => {
  await using sim = await officeAndShop();
  const [office, shop] = sim.nodes;
  await sim.advance(5_000);
  sim.partition([shop]);
  await sim.advance(30_000);
  const ofOffice = office.agents.host(till()).get('office/1');
  expect([await ofOffice.sell(), await ofOffice.sell()]).toEqual([1, 2]);
  expect(await shop.agents.host(inZones).get('shop/1').sell()).toBe(1);
  sim.heal();
  await sim.advance(120_000);
  expect(await ofOffice.sell()).toBe(3);
  expect(findingOf(shop)).toMatchObject({
    level: 'fail',
    advice: expect.stringMatching(/root keeps agents of that kind/),
  });
  expect(findingOf(office)).toMatchObject({ level: 'fail' });
});

it('outlasts a rollback to code without it, and another rule does not replace it', async () => {
  await using sim = await officeAndShop();
  await sim.nodes[1].agents.host(inZones).get('shop/1').sell();
  const shop = await sim.restart(sim.nodes[1]);
  expect(await shop.agents.host(till()).get('shop/1').sell()).toBe(2);
  expect(findingOf(shop)).toMatchObject({ level: 'warn', found: expect.stringMatching(/code says none/) });
  const [office] = sim.nodes;
  office.agents.host(till({ home: 'spread' }));
  await sim.advance(60_000);
  expect(findingOf(office)).toMatchObject({ level: 'fail', found: expect.stringMatching(/never changes/) });
  expect(await office.agents.get(inZones, 'shop/1').sell()).toBe(3);
});

it('of a member does not reroute a kind that has hosts', async () => {
  await using sim = await officeAndShop();
  const [office, shop] = sim.nodes;
  const guarded = office.agents.host(till({ hosts: [office.id] })).get('shop/1');
  await sim.advance(5_000);
  shop.agents.host(inZones);
  await sim.advance(5_000);
  expect([await guarded.sell(), await shop.agents.get(inZones, 'shop/1').sell()]).toEqual([1, 2]);
  expect(await shop.homes.of('till/shop/1')).toBe('');
});
