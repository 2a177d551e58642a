/** What an operator is told after a likely mistake. */
import { expect, it } from 'vitest';
import { fleetOf, ledger, till } from './calls/fleet.ts';

it('refuses a grant or an offer of what never crosses a link', async () => {
  await using fleet = await fleetOf(['north']);
  const { links } = fleet.office;
  await expect(links.invite('south', { grant: { locks: ['books'] } })).rejects.toThrow('grant.locks do not cross');
  await expect(links.setGrant('north', { streams: ['news'] })).rejects.toThrow('grant.streams do not cross');
  const writable = [{ name: 'prices', can: ['read', 'write'] }] as const;
  await expect(links.setGrant('north', { maps: writable })).rejects.toThrow('grant.maps are mirrored');
  await expect(links.setGrant('north', { variables: writable })).rejects.toThrow('grant.variables are mirrored');
  const link = { invitation: await links.invite('south', { grant: {} }), offer: { counters: ['sold'] } };
  await expect(fleet.sim.add({ link })).rejects.toThrow('do not cross a link');
});

it("names the key as the likely mistake if the hub refuses one of the site's own kinds", async () => {
  await using fleet = await fleetOf(['north'], { grant: {} });
  const { agents } = fleet.shops[0];
  await expect(agents.get(till, '1').add('tea')).rejects.toThrow("begin with 'north'");
  await expect(agents.get(ledger, 'all').add('tea')).rejects.toThrow(/^For 'ledger\/all', the hub answers/);
});

it('says that a key names no site', async () => {
  await using fleet = await fleetOf(['north']);
  await expect(fleet.office.agents.get(till, 'nroth/1').add('tea')).rejects.toThrow('the name of a site');
});
