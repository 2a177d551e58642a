/** Who is in a crew, and what bans, replacements and restores do to it. */
import { expect, it } from 'vitest';
import { seam, until } from '../links/bare-link.ts';
import { agent } from '../links/mail.ts';
import { crewGrant, device, grant, notesOf, reaches, shop, tell } from './shop.ts';

it('an invitation, a key, an approval and an operator make members, and nothing else does', async () => {
  await using world = await shop(['a', { zone: 'loner', link: { grant, neighbours: true } }]);
  const { sim, office, devices } = world;
  const { crews, enrolment } = office.links;
  const [a] = devices;
  const ofCrew = await enrolment.createKey('ours', { grant, maxSites: 5, crew: 'shop' });
  const ofFleet = await enrolment.createKey('any', { grant, maxSites: 5, approval: true });
  await sim.add({ zone: 'b', link: { invitation: ofCrew, neighbours: true } });
  for (const zone of ['c', 'd']) await sim.add({ zone, link: { invitation: ofFleet, neighbours: true } });
  await until(sim, async () => (await enrolment.pending()).length === 2);
  await enrolment.approve('c', { crew: 'shop' });
  await enrolment.approve('d');
  await until(sim, () => reaches(a, 'b') && reaches(a, 'c') && reaches(office, 'd'));
  expect(await crews.list()).toEqual([{ name: 'shop', grant: crewGrant, sites: ['a', 'b', 'c'] }]);
  expect([...seam(a).names()]).toEqual(['hub', 'b', 'c']);

  await crews.add('shop', 'loner');
  await crews.remove('shop', 'b');
  await until(sim, () => reaches(a, 'loner') && !reaches(a, 'b'));
  expect((await office.links.list()).filter(({ crew }) => crew).map(({ name }) => name)).toEqual(['a', 'c', 'loner']);
});

it('mistakes are refused, with the next step', async () => {
  await using world = await shop(['a']);
  const { links } = world.office;
  await expect(links.invite('b', { grant, crew: 'shpo' })).rejects.toThrow(/no crew 'shpo'. Create it/);
  await expect(links.enrolment.createKey('k', { grant, maxSites: 1, crew: 'shpo' })).rejects.toThrow(/no crew/);
  await expect(links.crews.set('shop', { maps: ['prices'] } as never)).rejects.toThrow(
    /do not cross between neighbours/,
  );
  await expect(links.crews.add('shop', 'nobody')).rejects.toThrow(/no site 'nobody'/);
  await expect(links.crews.remove('other', 'a')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(links.crews.delete('shop')).rejects.toThrow(/the site 'a' is in it/);
  await expect(world.devices[0].links.crews.list()).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await links.crews.remove('shop', 'a');
  await links.crews.delete('shop');
  await expect(links.crews.delete('shop')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('a new grant reaches a site from its neighbour, and what it had refused then arrives', async () => {
  await using world = await shop(['a', 'b', 'c']);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  await agent(a, 'till/a').tell({ to: 'till/b', method: 'secret', items: [1, 2] });
  await sim.advance(5_000);
  expect(await notesOf(b, 'till/b')).toEqual([]);
  world.split([office, c], [a, b]);
  await office.links.crews.set('shop', { agents: [{ prefix: 'till/', methods: ['secret'] }] });
  await sim.advance(60_000);
  world.split([a, b, c]);
  await world.untilNoted(b, 'till/b', [1, 2]);
});

it('a ban counts at a neighbour once that has the new roster, also after a restart, and messages wait for its end', async () => {
  await using world = await shop(['a', 'b', 'thief']);
  const { sim, office, devices } = world;
  const [a, b, thief] = devices;
  world.split([office, a], [b, thief]);
  await office.access.ban('link:thief');
  await sim.advance(60_000);
  expect(await agent(thief, 'till/b').who()).toBe('link:thief');

  world.split([a, b, thief]);
  await until(sim, () => reaches(a, 'b') && !reaches(thief, 'b'));
  const again = world.deploy(await sim.restart(b));
  await tell(thief, 'till/b', 'late');
  await tell(again, 'till/thief', 'waits');
  await sim.advance(120_000);
  expect([reaches(thief, 'a'), reaches(thief, 'b'), await notesOf(again, 'till/b')]).toEqual([false, false, []]);

  sim.heal();
  await office.access.unban('link:thief');
  await world.untilNoted(again, 'till/b', ['late']);
  await world.untilNoted(thief, 'till/thief', ['waits']);
});

it('a site can ban a neighbour by itself', async () => {
  await using world = await shop();
  const { sim, devices } = world;
  const [a, b] = devices;
  await a.access.ban('link:b');
  await sim.advance(60_000);
  expect(reaches(b, 'a')).toBe(false);
  await a.access.unban('link:b');
  await until(sim, () => reaches(b, 'a'));
});

it('waiting messages go to the successor of a replaced device, and those for a forgotten one fail', async () => {
  await using world = await shop(['a', 'b', 'c']);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  await tell(a, 'till/b', 'early');
  await world.untilNoted(b, 'till/b', ['early']);
  await sim.advance(1_000);
  for (const lost of [b, c]) sim.crash(lost);
  await tell(a, 'till/b', 'late');
  const asking = agent(a, 'till/a/2').ask({ to: 'till/c', method: 'who' });
  await world.untilNoted(world.deploy(await sim.replace(b)), 'till/b', ['late']);
  await office.homes.forget('c');
  expect(await asking).toBe('NOT_FOUND');
});

it('a restored hub signs no roster until that is confirmed, so a lost ban readmits nobody', async () => {
  await using world = await shop(['a', 'thief']);
  const { sim, office, devices } = world;
  const [a, thief] = devices;
  const backup = sim.backUp(office);
  await office.access.ban('link:thief');
  await until(sim, () => !reaches(a, 'thief'));
  const [restored] = await sim.restore(backup);
  await until(sim, () => reaches(a, 'hub') && reaches(thief, 'hub'));
  await restored.links.crews.set('shop', { agents: ['till/a'] });
  await sim.advance(120_000);
  expect([reaches(a, 'thief'), seam(a).crew?.grant.agents]).toEqual([false, crewGrant.agents]);

  await restored.access.ban('link:thief');
  await restored.links.enrolment.confirmRestore();
  await sim.advance(120_000);
  expect([reaches(a, 'thief'), seam(a).crew?.grant.agents]).toEqual([false, ['till/a']]);
});

it("a site that has missed a rotation of the hub's key takes the next roster from a neighbour", async () => {
  await using world = await shop(['a', 'b']);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  world.split([office, a]);
  await office.links.rotateKey();
  const c = await sim.add(device('c'));
  world.split([office, a, c]);
  await until(sim, () => reaches(a, 'c'));
  world.split([b, c]);
  await until(sim, () => reaches(b, 'c'));
});
