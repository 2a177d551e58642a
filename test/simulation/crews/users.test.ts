/** Erasures and bans of users whose work has gone to neighbours. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { until } from '../links/bare-link.ts';
import { agent, till } from '../links/mail.ts';
import { crewGrant, device, reaches, shop, siteOf } from './shop.ts';

/** With an offer, a site has users of its own. So the hub's erasure alone does not find what a neighbour has brought. */
const offering = (site: string) => device(site, { offer: crewGrant });

/** Calls are kept for longer than a test takes, so only an erasure removes them. */
async function lasting(...devices: Parameters<typeof shop>) {
  const world = await shop(...devices);
  for (const mesh of world.devices) mesh.agents.host(till, { replace: true, keepMs: 86_400_000 });
  return world;
}

const subjectsAt = async ({ access }: Mesh) => (await access.usage()).map(({ subject }) => subject).sort();
const noticesAt = async (mesh: Mesh) =>
  Array.fromAsync(mesh.homes.at(siteOf(mesh)).coordination.map('quorate/links/notices').entries(), ({ key }) => key[0]);
const send = (from: Mesh, site: string, subject: string) =>
  agent(from, `till/${siteOf(from)}/${subject}`).ask({ to: `till/${site}/all`, method: 'who' }, { subject });

it('an erasure at the hub reaches what a site has sent to its neighbours, also to one that is off', async () => {
  await using world = await lasting(['a', 'b', offering('c'), offering('d')]);
  const { sim, office } = world;
  const [a, b, c, d] = world.devices;
  for (const site of ['b', 'c', 'd']) for (const user of ['ada', 'bob']) await send(a, site, user);
  expect(await subjectsAt(c)).toEqual(['link:a/ada', 'link:a/bob']);

  // Only the hub still reaches d, and a has not noticed that yet.
  sim.partition([d], [a, b, c]);
  const began = sim.now;
  await office.access.erase('ada');
  await sim.advance(2_000);
  expect(sim.now - began).toBeLessThan(10_000);
  expect(await Promise.all([a, b, c].map(subjectsAt))).toEqual([['bob'], ['link:a/bob'], ['link:a/bob']]);
  expect([await subjectsAt(d), await noticesAt(a)]).toEqual([['link:a/ada', 'link:a/bob'], ['d']]);

  sim.crash(office);
  const again = world.deploy(await sim.restart(a));
  sim.heal();
  await until(sim, async () => (await noticesAt(again)).length === 0);
  expect(await subjectsAt(d)).toEqual(['link:a/bob']);
});

it("an erasure at a site reaches its neighbours without the hub, and spares their own users' work", async () => {
  await using world = await lasting(['a', 'b', 'c']);
  const { sim, office } = world;
  const [a, b, c] = world.devices;
  for (const site of ['b', 'c']) await send(a, site, 'ada');
  await agent(b, 'till/b/own').note(1, { subject: 'ada' });
  await agent(c, 'till/b/of-c').note(1, { subject: 'ada' });
  world.split([a, b]);
  await until(sim, () => !reaches(a, 'hub') && !reaches(a, 'c'));
  await expect(a.access.erase('ada')).rejects.toMatchObject({ code: 'NO_QUORUM', data: { absent: ['c', 'hub'] } });
  expect(await Promise.all([a, b, c].map(subjectsAt))).toEqual([[], ['ada', 'link:c/ada'], ['link:a/ada']]);

  sim.heal();
  await until(sim, async () => (await noticesAt(a)).length === 0);
  expect([await subjectsAt(c), await subjectsAt(office)]).toEqual([[], []]);
});

it('an erasure goes through the hub to a neighbour that the site never meets, also if they are never on together', async () => {
  await using world = await lasting(['a', 'b', offering('c')]);
  const { sim, office } = world;
  const [a, b, c] = world.devices;
  for (const site of ['b', 'c']) for (const user of ['ada', 'bob', 'cy']) await send(a, site, user);
  await agent(b, 'till/b/own').note(1, { subject: 'ada' });
  sim.partition([a], [b, c]);
  await until(sim, () => !reaches(a, 'b') && !reaches(a, 'c'));
  await a.access.erase('ada');
  expect(await subjectsAt(b)).toEqual(['ada', 'link:a/bob', 'link:a/cy']);

  sim.crash(c);
  await until(sim, () => !reaches(office, 'c'));
  await office.access.erase('bob', { onAbsent: () => undefined });
  await expect(a.access.erase('cy')).rejects.toMatchObject({ code: 'NO_QUORUM', data: { absent: ['c'] } });
  await until(sim, async () => (await noticesAt(a)).length === 0);
  expect((await office.links.list()).map(({ pendingErasures }) => pendingErasures ?? 0)).toEqual([0, 0, 4]);
  sim.crash(a);
  const again = world.deploy(await sim.restart(c));
  await until(sim, async () => (await office.links.list()).every(({ pendingErasures }) => !pendingErasures));
  expect(await Promise.all([b, again].map(subjectsAt))).toEqual([['ada'], []]);
});

it('a hub keeps only so many erasures of one site, and the rest follow', async () => {
  await using world = await lasting(['a', 'b']);
  const { sim, office } = world;
  const [a, b] = world.devices;
  await send(a, 'b', 'last');
  sim.partition([b], [a, office]);
  await until(sim, () => !reaches(a, 'b') && !reaches(office, 'b'));
  for (const user of [...Array(256).keys(), 'last']) await a.access.erase(`${user}`, { onAbsent: () => undefined });
  expect(await noticesAt(a)).toEqual(['b']);
  sim.heal();
  sim.partition([b], [a]);
  await until(sim, async () => (await subjectsAt(b)).length === 0);
});

it('a site drops its notices for a neighbour that the hub has forgotten', async () => {
  await using world = await lasting(['a', 'b']);
  const { sim, office } = world;
  const [a, b] = world.devices;
  sim.crash(b);
  await until(sim, () => !reaches(a, 'b') && !reaches(office, 'b'));
  sim.partition([a], [office]);
  await until(sim, () => !reaches(a, 'hub'));
  await a.access.erase('ada', { onAbsent: () => undefined });
  expect(await noticesAt(a)).toEqual(['b', 'h']);
  await office.homes.forget('b');
  sim.heal();
  await until(sim, async () => (await noticesAt(a)).length === 0);
});

it("the hub's ban of a user ends that user's work at neighbours, and a site's own ban stays at the site", async () => {
  await using world = await lasting(['a', 'b', offering('c')]);
  const { sim, office } = world;
  const [a, b, c] = world.devices;
  const openAt = async ({ workflows }: Mesh) => (await workflows.list({ open: true })).length;
  const nap = { method: 'nap', input: 86_400_000 };
  await agent(a, 'till/b').nap.start(nap.input, { subject: 'ada' });
  await agent(a, 'till/a').ask.start({ ...nap, to: 'till/c' }, { subject: 'ada' });
  await until(sim, async () => (await openAt(c)) === 1);
  await office.access.ban('ada', { work: 'cancel' });
  await sim.advance(2_000);
  expect(await Promise.all([a, b, c].map(openAt))).toEqual([0, 0, 0]);

  await a.access.ban('bob');
  expect(await agent(b, 'till/b').who(undefined, { subject: 'bob' })).toBe('bob');
});
