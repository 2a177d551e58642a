/** An office and four devices, of which every subset runs in turn. Each step switches one machine on or off. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { until } from '../links/bare-link.ts';
import { agent, upTo } from '../links/mail.ts';
import { crewGrant, device, grant, reaches, shop, tell } from './shop.ts';

const sites = ['a', 'b', 'c', 'd'];
const prefix = 'orders/';

it('each running device sells and reads prices, and connected ones call each other and merge closed documents', async () => {
  const ofSite = { grant: { ...grant, maps: [{ name: 'prices', can: ['read'] }] } } as const;
  const crews = { shop: { ...crewGrant, documents: [{ prefix, can: ['read', 'write'] }] } } as const;
  await using world = await shop(
    sites.map((site) => device(site, ofSite)),
    { crews },
  );
  const { sim, office } = world;
  const priceAt = async (mesh: Mesh) => (await mesh.coordination.map('prices').get('tea'))?.value;
  await office.coordination.map('prices').set('tea', 3);
  for (const mesh of world.devices) {
    mesh.documents.keep({ prefix });
    await until(sim, () => priceAt(mesh));
  }
  const sales = new Map(sites.map((site) => [site, [] as number[]]));
  const seen = new Set<number>();

  // In a Gray code, each number differs from the one before it in one bit. A bit is a machine that is off.
  for (const step of upTo(33)) {
    const [before, off] = [Math.max(0, step - 1), step % 32].map((at) => at ^ (at >> 1)) as [number, number];
    const switched = sim.nodes[Math.log2(before ^ off)];
    if (switched !== undefined && off < before) {
      const again = world.deploy(await sim.restart(switched));
      if (again.links.site !== undefined) again.documents.keep({ prefix });
    } else if (switched !== undefined) await (step % 3 === 0 ? switched.stop() : sim.crash(switched));
    seen.add(off);

    const running = sim.nodes.filter((_, at) => at > 0 && (off & (1 << at)) === 0);
    for (const mesh of running) {
      const site = mesh.links.site as string;
      expect(await priceAt(mesh)).toBe(3);
      await tell(mesh, `ledger/${site}`, step);
      sales.get(site)?.push(step);
      await using orders = await mesh.documents.open(`${prefix}${step}`);
      orders.getMap().set(site, true);
    }
    const names = running.map(({ links }) => links.site as string);
    await until(sim, () =>
      running.every((mesh) => names.every((name) => name === mesh.links.site || reaches(mesh, name))),
    );
    await sim.advance(3_000);
    for (const mesh of running) {
      for (const other of names.filter((name) => name !== mesh.links.site))
        expect(await agent(mesh, `till/${other}`).who()).toBe(`link:${mesh.links.site}`);
    }
    // Opening a document must not be what merges it.
    world.split();
    for (const mesh of running) {
      await using orders = await mesh.documents.open(`${prefix}${step}`);
      expect([...orders.getMap().keys()].sort()).toEqual(names);
    }
    sim.heal();
  }
  expect(seen.size).toBe(32);
  for (const [site, sold] of sales) await world.untilNoted(sim.nodes[0] as Mesh, `ledger/${site}`, sold);
});
