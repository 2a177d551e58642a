/** Messages between sites that are not connected, and between a site and a hub that it cannot reach. */
import { expect, it, vi } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { seam, until } from '../links/bare-link.ts';
import { agent, photoOf, upTo } from '../links/mail.ts';
import { device, notesOf, reaches, shop, tell } from './shop.ts';

const carriedBy = (mesh: Mesh) =>
  seam(mesh)
    .carried()
    .map(({ from, to, messages }) => [from, to, messages]);
/** Long enough for the devices to notice who is gone, and to find who has come. */
const visitMs = 90_000;

it('couriers deliver between devices that never meet, and bring the result back', async () => {
  await using world = await shop(['a', 'x', 'y', 'b']);
  const { sim, devices } = world;
  const [a, x, y, b] = devices;
  const visit = async (...pairs: [Mesh, Mesh][]) => {
    for (const pair of pairs) {
      world.split(pair);
      await sim.advance(visitMs);
    }
  };
  await visit([a, x]);
  await tell(a, 'till/b', 'SECRET', photoOf(200_000));
  const answer = (await agent(a, 'till/a/2').ask.start({ to: 'till/b', method: 'who' })).result();
  await sim.advance(5_000);
  expect(carriedBy(x)).toEqual([['a', 'b', 3]]);
  expect(a.health().channels).toMatchObject([{ backlog: 3, link: { name: 'b', isUp: false, hasCourier: true } }]);

  // A thief who has the courier's disk finds nothing in it.
  const asked = vi.spyOn(seam(x), 'ask');
  await visit([x, y], [y, b]);
  const carried = asked.mock.calls.flatMap(([, , input]) => (input as { items?: Uint8Array[] }).items ?? []);
  expect(carried.length).toBeGreaterThan(0);
  expect(Buffer.concat(carried).toString('latin1')).not.toMatch(/SECRET|till\//);
  expect(await notesOf(b, 'till/b')).toEqual(['SECRET', 200_000]);

  await visit([y, x], [x, a]);
  expect(await answer).toBe('link:a');
  expect(a.health().channels?.filter(({ backlog }) => backlog > 0)).toEqual([]);
  await visit([x, y], [y, b]);
  expect(devices.flatMap(carriedBy)).toEqual([]);
});

it('the hub joins sites on different networks, also those that open no port', async () => {
  await using world = await shop([device('a', { neighbours: false }), device('b', { neighbours: false })]);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  const began = sim.now;
  expect(await agent(a, 'till/a').ask({ to: 'till/b', method: 'who' })).toBe('link:a');
  expect(sim.now - began).toBeLessThan(1_000);

  await b.stop();
  await tell(a, 'till/b', ...upTo(1_000));
  await sim.advance(30_000);
  sim.crash(a);
  expect(carriedBy(office)).toEqual([['a', 'b', 1_000]]);
  world.deploy(await sim.restart(office));
  await world.untilNoted(world.deploy(await sim.restart(b)), 'till/b', upTo(1_000));
});

it("a dead till's sales reach the hub, also after a rotation of its key, but not once the till is replaced", async () => {
  await using world = await shop(['a', 'b', 'x']);
  const { sim, office, devices } = world;
  const [a, b, x] = devices;
  world.split([a, b, x]);
  await sim.advance(visitMs);
  for (const sale of [1, 2, 3]) {
    await Promise.all([tell(a, 'ledger/a', sale), tell(b, 'ledger/b', sale)]);
    await sim.advance(5_000);
  }
  for (const till of [a, b]) sim.crash(till);
  await office.links.rotateKey();
  const courier = world.deploy(await sim.restart(x));
  sim.heal();
  sim.partition([courier]);
  await sim.replace(b);
  await until(sim, () => reaches(office, 'b'));
  sim.heal();
  await world.untilNoted(office, 'ledger/a', [1, 2, 3]);
  await sim.advance(visitMs);
  expect([await notesOf(office, 'ledger/b'), carriedBy(courier), carriedBy(office)]).toEqual([[], [], []]);
});

it('what couriers have brought is not sent again, and a sender that connects frees them', async () => {
  await using world = await shop(['a', 'x', 'y']);
  const { sim, office, devices } = world;
  const [a, x, y] = devices;
  world.split([a, x, y]);
  await sim.advance(visitMs);
  await tell(a, 'ledger/a', 1, 2);
  await sim.advance(5_000);
  world.split([a, y], [office, x]);
  await world.untilNoted(office, 'ledger/a', [1, 2]);
  await tell(a, 'ledger/a', 3);
  await sim.advance(5_000);
  expect(carriedBy(y)).toEqual([['a', 'hub', 3]]);
  world.split([a, office]);
  await world.untilNoted(office, 'ledger/a', [1, 2, 3]);
  world.split([a, y]);
  await sim.advance(visitMs);
  expect([carriedBy(a), carriedBy(y), await notesOf(office, 'ledger/a')]).toEqual([[], [], [1, 2, 3]]);
});

it('a reading that expires never goes by courier, and holds up only its own sender', async () => {
  await using world = await shop([device('a', { neighbours: false }), device('b', { neighbours: false })]);
  const [a, b] = world.devices;
  await agent(a, 'till/a/sensor').tell({ to: 'till/b', items: ['warm'], options: { expiresInMs: 60_000 } });
  await agent(a, 'till/a/sensor').tell({ to: 'till/b', items: ['alarm'] });
  await tell(a, 'till/b', 'sale');
  await world.sim.advance(30_000);
  expect(await notesOf(b, 'till/b')).toEqual(['sale']);
  await world.untilNoted(b, 'till/b', ['sale', 'alarm']);
});

it('a refused message comes back with its receipt, and goes again when the grant allows it', async () => {
  await using world = await shop([device('a', { neighbours: false }), device('b', { neighbours: false })]);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  await agent(a, 'till/a').tell({ to: 'till/b', method: 'secret', items: ['closed'] });
  await tell(a, 'till/b', 'open');
  await world.untilNoted(b, 'till/b', ['open']);
  await sim.advance(10_000);
  expect(a.health().channels).toMatchObject([{ refused: { count: 1, reason: 'not-granted' } }]);
  await office.links.crews.set('shop', { agents: [{ prefix: 'till/', methods: ['secret'] }] });
  await world.untilNoted(b, 'till/b', ['open', 'closed']);
});

it('a courier keeps to its quota, which one absent receiver cannot use up, and the rest follows', async () => {
  const small = { ...device('x'), coordination: { quotaBytes: 4 << 20 } };
  await using world = await shop(['a', small, 'b', 'c']);
  const { sim, devices } = world;
  const [a, x, b, c] = devices;
  const photos = upTo(12).map((at) => 40_000 + at);
  world.split([a, x]);
  await sim.advance(visitMs);
  for (const length of photos) await tell(a, 'till/b', photoOf(length));
  await sim.advance(10_000);
  await tell(a, 'till/c', 'small');
  await sim.advance(10_000);
  expect(carriedBy(x)).toEqual([
    ['a', 'b', 3],
    ['a', 'c', 1],
  ]);
  sim.heal();
  sim.partition([a], [b, c, world.office]);
  sim.partition([world.office]);
  await world.untilNoted(c, 'till/c', ['small']);
  await world.untilNoted(b, 'till/b', photos);
});

it('a banned sender gets nothing through by courier, until the ban is lifted', async () => {
  await using world = await shop(['a', 'x']);
  const { sim, office, devices } = world;
  const [a, x] = devices;
  world.split([a, x]);
  await sim.advance(visitMs);
  await tell(a, 'ledger/a', 1);
  await sim.advance(5_000);
  await office.access.ban('link:a');
  world.split([office, x]);
  await sim.advance(visitMs);
  expect(await notesOf(office, 'ledger/a')).toEqual([]);
  await office.access.unban('link:a');
  await world.untilNoted(office, 'ledger/a', [1]);
});

it('a restored device needs a new invitation, and then gets by courier what it has lost', async () => {
  await using world = await shop([device('a', { neighbours: false }), device('b', { neighbours: false })]);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  await tell(a, 'till/b', 1);
  await world.untilNoted(b, 'till/b', [1]);
  const backup = sim.backUp(b);
  await tell(a, 'till/b', 2);
  await world.untilNoted(b, 'till/b', [1, 2]);
  await sim.restart(b);
  await until(sim, () => reaches(office, 'b'));
  await sim.advance(10_000);
  const [restored] = await sim.restore(backup);
  await sim.advance(visitMs);
  expect(reaches(restored, 'hub')).toBe(false);
  const link = await office.links.invite('b', { replace: true });
  await world.untilNoted(world.deploy(await sim.restart(restored, { link })), 'till/b', [1, 2]);
  expect(a.health().channels).toMatchObject([{ losses: [] }]);
});
