/** A device without a route to the hub links through a neighbour that has one. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { askTicket, uplinkNews } from '../../../src/features/links/node/site/crew/requests.ts';
import { Uplinks } from '../../../src/features/links/node/site/crew/uplinks.ts';
import type { Mesh } from '../../../src/index.ts';
import { SimulatedLinkTransport } from '../../../src/p2p/link/simulated-transport.ts';
import { findingOf, seam, until, untilRefused } from '../links/bare-link.ts';
import { agent, upTo } from '../links/mail.ts';
import { device, reaches, shop, tell } from './shop.ts';

type World = Awaited<ReturnType<typeof shop>>;

async function routeOf(mesh: Mesh): Promise<string> {
  const [hub] = await mesh.links.list();
  return hub?.state === 'online' ? (hub.via ?? 'own') : 'none';
}
const untilRoute = ({ sim }: World, mesh: Mesh, route: string) =>
  until(sim, async () => (await routeOf(mesh)) === route);

/** Only these devices lack a route to the office. */
function cutOff({ sim, office }: World, ...devices: Mesh[]): void {
  sim.heal();
  sim.partition(devices, [office]);
}

function spyOn<Name extends 'dial' | 'dialThrough' | 'offerTunnel'>(name: Name) {
  const spy = vi.spyOn(SimulatedLinkTransport.prototype, name);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

/** Returns a function that lists the borrowers of all devices. Call it before they start. */
function watchBorrowers(): () => string[] {
  const share = vi.spyOn(Uplinks.prototype, 'share');
  onTestFinished(() => share.mockRestore());
  return () => [...new Set(share.mock.contexts as Uplinks[])].flatMap(({ borrowers }) => borrowers);
}

/** A validator writes only what its group has ordered. */
const orderedAt = ({ coordination }: Mesh): unknown =>
  (coordination.status().zone ?? coordination.status()).replica?.executed;

it('a device links through a neighbour as itself, and goes back to its own route', async () => {
  const borrowers = watchBorrowers();
  await using world = await shop();
  const { sim, office, devices } = world;
  const [a, b] = devices;
  cutOff(world, b);
  await tell(b, 'ledger/all', 1, 2);
  await untilRoute(world, b, 'a');
  await world.untilNoted(office, 'ledger/all', [1, 2]);
  expect(await agent(b, 'ledger/all').who()).toBe('link:b');
  expect(await agent(office, 'till/b').who()).toBe('link:hub');
  expect([await routeOf(a), borrowers(), findingOf(b)]).toEqual(['own', ['b'], undefined]);

  sim.heal();
  await sim.advance(90_000);
  expect([await routeOf(b), borrowers()]).toEqual(['own', []]);
});

it('a device writes nothing and asks for no ticket, while it lends, borrows or finds no way', async () => {
  await using world = await shop(['a', 'b', 'c']);
  const { sim, devices } = world;
  const [a, b, c] = devices;
  cutOff(world, b, c);
  sim.partition([c], [a, b]);
  await untilRoute(world, b, 'a');
  // The last commands are followed by a checkpoint.
  await sim.advance(720_000);
  const [before, tunnels] = [[a, b, c].map(orderedAt), spyOn('offerTunnel')];
  await sim.advance(600_000);
  expect(before).not.toContain(undefined);
  expect([a, b, c].map(orderedAt)).toEqual(before);
  expect(tunnels).not.toHaveBeenCalled();
});

it.each([0, 1, 2, 3])('news of an uplink is used within seconds, also after a long outage (seed %i)', async (seed) => {
  await using world = await shop(['a', 'b'], { seed });
  const { sim, devices } = world;
  const [a, b] = devices;
  cutOff(world, a, b);
  await sim.advance(180_000 + seed * 9_000);
  cutOff(world, b);
  await untilRoute(world, a, 'own');
  await sim.advance(4_000);
  expect(await routeOf(b)).toBe('a');
});

it.each(['crashes', 'loses its power', 'loses its uplink', 'is banned'])(
  'another neighbour takes over, and each message arrives once, when the sharer %s',
  async (fault) => {
    await using world = await shop(['a', 'b', 'c']);
    const { sim, office, devices } = world;
    const [a, b, c] = devices;
    cutOff(world, c);
    await until(sim, async () => ['a', 'b'].includes(await routeOf(c)));
    const [sharer, other] = (await routeOf(c)) === 'a' ? [a, 'b'] : [b, 'a'];
    await tell(c, 'ledger/all', ...upTo(10));
    if (fault === 'loses its power') sim.partition([sharer]);
    if (fault === 'loses its uplink') sim.partition([sharer], [office]);
    else if (fault === 'is banned') await office.access.ban(`link:${sharer.links.site}`);
    else sim.crash(sharer);
    await tell(c, 'ledger/all', 10);
    await untilRoute(world, c, other);
    await world.untilNoted(office, 'ledger/all', upTo(11));
  },
);

it('a tunnel ends when either of its devices bans the other', async () => {
  const borrowers = watchBorrowers();
  await using world = await shop();
  const [a, b] = world.devices;
  cutOff(world, b);
  for (const [banning, banned] of [[a, 'link:b'] as const, [b, 'link:a'] as const]) {
    await untilRoute(world, b, 'a');
    await banning.access.ban(banned);
    await world.sim.advance(1_000);
    expect([await routeOf(b), borrowers()]).toEqual(['none', []]);
    await banning.access.unban(banned);
  }
});

it('a borrower that the hub bans gets no further tunnel', async () => {
  await using world = await shop();
  const { sim, office, devices } = world;
  const [a, b] = devices;
  cutOff(world, b);
  await untilRoute(world, b, 'a');
  await office.access.ban('link:b');
  await sim.advance(2_000);
  const tunnels = spyOn('offerTunnel');
  await sim.advance(120_000);
  expect([await routeOf(b), reaches(a, 'b')]).toEqual(['none', false]);
  expect(tunnels).not.toHaveBeenCalled();
});

it("the hub's refusal is no reason to try a neighbour", async () => {
  await using world = await shop();
  const { sim, office, devices } = world;
  const [a, b] = devices;
  // The neighbour has not heard of the ban, and believes that it has an uplink.
  cutOff(world, a);
  const tunnels = spyOn('offerTunnel');
  await office.access.ban('link:b');
  await untilRefused(sim, b, /the hub has banned this site/);
  await sim.advance(4_000);
  expect([await routeOf(a), reaches(b, 'a')]).toEqual(['own', true]);
  expect(tunnels).not.toHaveBeenCalled();
});

it('a device that borrows lends nothing', async () => {
  await using world = await shop(['a', 'b', 'c']);
  const { sim, devices } = world;
  const [a, b, c] = devices;
  cutOff(world, b, c);
  sim.partition([a], [c]);
  await untilRoute(world, b, 'a');
  await sim.advance(180_000);
  expect([await routeOf(c), reaches(c, 'b')]).toEqual(['none', true]);
  expect(findingOf(c)?.found).not.toContain('neighbour');
});

it('a ticket goes only to a connected device, opens one tunnel, and expires unused', async () => {
  const borrowers = watchBorrowers();
  await using world = await shop();
  const { sim, devices } = world;
  const [, b] = devices;
  const stranger = { device: 'stranger', shares: true };
  await expect(seam(b).ask('a', askTicket, stranger)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(seam(b).ask('a', uplinkNews, stranger)).rejects.toMatchObject({ code: 'NOT_FOUND' });

  const [offers, dials] = [spyOn('offerTunnel'), spyOn('dialThrough')];
  dials.mockRejectedValue(new Error('its port is closed'));
  cutOff(world, b);
  await untilRefused(sim, b, /the neighbour 'a' cannot lead to the hub \(its port is closed\)/);
  expect(borrowers()).toEqual([]);
  const unused = offers.mock.results.at(-1)?.value as { ended: AbortSignal };
  await sim.advance(10_000);
  expect(unused.ended.aborted).toBe(true);

  dials.mockReset();
  await untilRoute(world, b, 'a');
  const [entrance, address] = dials.mock.lastCall ?? expect.unreachable();
  const again = (dials.mock.contexts.at(-1) as SimulatedLinkTransport).dialThrough(entrance, address);
  await expect(again).rejects.toThrow('does not accept the ticket');
  expect(await agent(b, 'ledger/all').who()).toBe('link:b');
});

it('a site of several devices borrows with the one that can, and prefers the own route of any', async () => {
  await using world = await shop(['a', device('b'), device('b'), device('b')]);
  const { sim, office, devices } = world;
  const [a, ...ofB] = devices.slice(0, 4) as [Mesh, Mesh, Mesh, Mesh];
  cutOff(world, ...ofB);
  sim.partition([a], ofB.slice(0, 2));
  for (const mesh of ofB) await untilRoute(world, mesh, 'a');
  expect(await agent(ofB[0], 'ledger/all').who()).toBe('link:b');

  cutOff(world, ...ofB.slice(1));
  for (const mesh of ofB) await untilRoute(world, mesh, 'own');
  await sim.advance(60_000);
  expect(ofB.map((mesh) => seam(mesh).holds('hub'))).toEqual([true, false, false]);

  // The site lends that route through the one device that has it.
  sim.partition([a], [office]);
  await untilRoute(world, a, 'b');
});

it('a slow line of its own is kept, although a neighbour answers sooner', async () => {
  await using world = await shop();
  const { sim, devices } = world;
  const [, b] = devices;
  cutOff(world, b);
  await untilRoute(world, b, 'a');
  const { dial } = SimulatedLinkTransport.prototype;
  const dialled = spyOn('dialThrough');
  spyOn('dial').mockImplementation(async function (this: SimulatedLinkTransport, ...given) {
    await sim.advance(6_000);
    return dial.apply(this, given);
  });
  sim.heal();
  await untilRoute(world, b, 'own');
  expect(dialled).not.toHaveBeenCalled();
});
