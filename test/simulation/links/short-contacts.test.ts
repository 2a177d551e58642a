/** Files that need several contacts, between which both sides crash. */
import { expect, it, vi } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import type { Mesh } from '../../../src/index.ts';
import { SimulatedDisk } from '../../../src/testing/simulated-disk.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../seeds.ts';
import { seam } from './bare-link.ts';
import { agent, fleet, photoOf, shopNamed } from './mail.ts';
import { quiet, shopWith, trafficOf, until } from './mirrors.ts';

const fileBytes = 400_000;
const line = { bytesPerSecond: 8_000 };
/** Enough for two fifths of a file. */
const contactMs = 20_000;

it.each(seeds(4))('messages with files arrive once in both directions, seed %i', async (seed) => {
  await using shops = await fleet([shopNamed('shop')], { seed });
  const { sim, deploy } = shops;
  let { office, shop } = shops;
  const rng = seededRng(seed);
  sim.partition([shop]);
  sim.throttle(shop, line);
  await agent(shop, 'till/shop').tell({ to: 'ledger/all', items: [photoOf(fileBytes), 'report'] });
  await agent(office, 'ledger/all').tell({ to: 'till/shop', items: [photoOf(fileBytes + 1), 'route'] });
  const notes = () => Promise.all([agent(office, 'ledger/all').notes(), agent(shop, 'till/shop').notes()]);
  for (let contact = 0; contact < 6 && (await notes()).flat().length < 4; contact++) {
    sim.heal();
    await until(sim, () => seam(shop).holds('hub'));
    await sim.advance(contactMs + rng.below(4_000));
    sim.partition([shop]);
    for (const node of [office, shop]) if (rng.below(2) === 0) sim.crash(node);
    [office, shop] = [deploy(await sim.restart(office)), deploy(await sim.restart(shop))];
    await sim.advance(30_000);
  }
  expect(await notes()).toEqual([
    [fileBytes, 'report'],
    [fileBytes + 1, 'route'],
  ]);
});

it('a mirrored file goes on after a restart, although it was edited meanwhile', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, shopWith({ maps: [{ prefix: '', can: ['read'] }] })] });
  const [office, before] = sim.nodes as [Mesh, Mesh];
  const files = office.coordination.map('files');
  sim.throttle(before, line);
  await files.set('timetable', photoOf(fileBytes));
  await sim.advance(2 * contactMs);
  sim.partition([before]);
  await files.set('timetable', photoOf(fileBytes).with(0, 7));
  const shop = await sim.restart(before);
  const mirrored = shop.coordination.map('files');
  sim.heal();
  const traffic = await trafficOf(shop, () => until(sim, () => mirrored.mirror?.ageMs === 0));
  expect((await mirrored.get('timetable'))?.value).toEqual(photoOf(fileBytes).with(0, 7));
  expect(traffic).toBeLessThan(fileBytes / 2);
});

/** Lets most of a file reach the hub, and then cuts the site off. */
async function interrupt({ sim, shop }: Awaited<ReturnType<typeof fleet>>): Promise<void> {
  sim.throttle(shop, line);
  await agent(shop, 'till/shop').tell({ to: 'ledger/all', items: [photoOf(fileBytes)] });
  await sim.advance(2 * contactMs);
  sim.partition([shop]);
}

it('another node of the hub goes on with what a restarted one has on its disk', async () => {
  await using shops = await fleet([shopNamed('shop'), { acceptLinks: true }]);
  const { sim, shop, deploy } = shops;
  const hadOffice = seam(shops.office).holds('shop');
  await interrupt(shops);
  const [office, third] = [deploy(await sim.restart(shops.office)), deploy(await sim.restart(shops.third))];
  const [first, second] = hadOffice ? [office, third] : [third, office];
  await sim.advance(10_000);
  sim.heal();
  sim.partition([shop], [first]);
  const traffic = await trafficOf(shop, () => sim.advance(90_000));
  expect([seam(second).holds('shop'), await agent(office, 'ledger/all').notes()]).toEqual([true, [fileBytes]]);
  expect(traffic).toBeLessThan(fileBytes / 2);
});

it.each([
  ['banned', (office: Mesh) => office.access.ban('link:shop')],
  ['forgotten', (office: Mesh) => seam(office).forget('shop')],
])('the hub drops the part of a site that is %s', async (_, end) => {
  await using shops = await fleet();
  const { sim, office } = shops;
  await interrupt(shops);
  const bytesOnDisk = (): number => {
    using copy = vi.spyOn(SimulatedDisk.prototype, 'copy');
    sim.backUp(office);
    return (copy.mock.contexts as SimulatedDisk[]).reduce((sum, { partials }) => sum + partials.bytes, 0);
  };
  await sim.advance(60_000);
  expect(bytesOnDisk()).toBeGreaterThan(fileBytes / 2);
  await end(office);
  await sim.advance(35_000);
  expect(bytesOnDisk()).toBe(0);
});
