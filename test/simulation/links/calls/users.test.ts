import { expect, it } from 'vitest';
import type { Mesh } from '../../../../src/index.ts';
import { fleetOf, hosting, ledger, onLedgers, till, whenOnline } from './fleet.ts';

const ada = { subject: 'ada' };
const subjectsAt = async ({ access }: Mesh) => (await access.usage()).map(({ subject }) => subject).sort();

it('an erasure finds what has crossed for a user, and waits for a site that is off', async () => {
  // The calls expire during the cut, so only the states still name the users.
  await using fleet = await fleetOf(['north', 'north-2'], { keepMs: 60_000 });
  const { sim, office, shops } = fleet;
  for (const shop of shops) {
    const key = `${shop.status().zone}/ada`;
    await shop.agents.get(till, key).add('at the till', ada);
    await office.agents.get(till, key).add('from the office', ada);
    await office.agents.get(till, key).add('for nobody');
    await shop.agents.get(ledger, 'ada').add('from a shop', ada);
    await shop.agents.get(ledger, 'bob').add('his', { subject: 'bob' });
  }
  const exported = (await Array.fromAsync(office.access.export('ada'))).filter(({ type }) => type === 'agent');
  expect(exported.map(({ name, link, isShared }) => [name, link, isShared]).sort()).toEqual([
    ['ledger/ada', undefined, undefined],
    ['till/north-2/ada', 'north-2', undefined],
    ['till/north/ada', 'north', undefined],
  ]);

  await fleet.cutOff(shops[1]);
  const absent = { code: 'NO_QUORUM', data: { absent: ['north-2'] } };
  await expect(Array.fromAsync(office.access.export('ada'))).rejects.toMatchObject(absent);
  await expect(office.access.erase('ada')).rejects.toMatchObject(absent);
  expect(await subjectsAt(office)).toEqual(['link:north-2/bob']);
  expect([await subjectsAt(shops[0]), await subjectsAt(shops[1])]).toEqual([[], ['link:hub/ada']]);

  expect((await office.links.list()).map((link) => link.pendingErasures)).toEqual([undefined, 1]);

  sim.crash(office);
  const again = hosting(await sim.restart(office), ledger);
  sim.heal();
  for (const shop of shops) await whenOnline(fleet, shop);
  expect(await subjectsAt(shops[1])).toEqual([]);
  expect(await Array.fromAsync(again.coordination.map('quorate/links/notices').entries())).toEqual([]);
  expect(await again.access.erase('ada')).toEqual({ erased: 0, kept: [] });
  expect((await again.agents.find()).agents).toMatchObject([{ id: 'ledger/bob' }]);
});

it('a site erases at the hub only the calls that it has sent, whatever user it names', async () => {
  await using fleet = await fleetOf(['north', 'south']);
  const { office, shops } = fleet;
  await office.agents.get(ledger, 'all').add('of the office');
  await shops[0].agents.get(ledger, 'all').add('of north', { subject: 'all' });
  await shops[1].agents.get(ledger, 'other').add('of south', { subject: 'all' });
  expect(await shops[0].access.erase('all', { kinds: ['ledger'] })).toEqual({
    erased: 1,
    kept: [{ type: 'agent', name: 'ledger/all', reason: 'shared', link: 'hub' }],
  });
  expect(await office.workflows.list()).toHaveLength(2);
  expect(await office.agents.get(ledger, 'all').notes()).toHaveLength(2);
});

it('the ban of a user reaches a site when that is back, and so does its lifting', async () => {
  await using fleet = await fleetOf(['north']);
  const [shop] = fleet.shops;
  await fleet.cutOff(shop);
  await expect(fleet.office.access.ban('ada', { work: 'cancel' })).rejects.toMatchObject({
    data: { absent: ['north'] },
  });
  fleet.sim.heal();
  await whenOnline(fleet, shop);
  await expect(shop.access.grant({ ...ada, agents: ['till/north'] })).rejects.toMatchObject({
    data: { isBanned: true },
  });
  await fleet.office.access.unban('ada');
  expect(await shop.agents.get(till, 'north').add(1, ada)).toBe(1);
});

it("a link's limits and its ban hold for all the users that it names", async () => {
  await using fleet = await fleetOf(['north']);
  const ask = (subject: string) => fleet.shops[0].agents.get(ledger, 'all').ask.start('?', { subject });
  const first = await ask('a');
  await fleet.office.links.setGrant('north', { ...onLedgers, limits: { openWork: 2 } });
  await ask('b');
  await expect(ask('c')).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED', data: { limit: 'openWork' } });
  await first.cancel();
  await expect(first.result()).rejects.toMatchObject({ code: 'WORKFLOW_FAILED' });
  await ask('c');
  await fleet.office.access.ban('link:north');
  await fleet.sim.advance(2_000);
  expect(await fleet.office.workflows.list({ open: true })).toEqual([]);
});

it('a ban and an export do not wait for a partner, which has users of its own', async () => {
  await using fleet = await fleetOf(['north']);
  const partner = await fleet.sim.add({
    mode: 'cluster',
    home: 'acme',
    link: { grant: {}, offer: { agents: ['till/acme'] } },
  });
  await whenOnline(fleet, partner);
  await fleet.cutOff(partner);
  await fleet.office.access.ban('ada', { work: 'cancel' });
  expect(await Array.fromAsync(fleet.office.access.export('ada'))).toEqual([]);
});
