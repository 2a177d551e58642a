/** What an idle crew costs one of its devices. */
import { expect, it } from 'vitest';
import { until } from '../links/bare-link.ts';
import { trafficOf } from '../links/mirrors.ts';
import { device, reaches, shop } from './shop.ts';

it('a device has no more traffic when its crew has grown, also on the connections that it had before', async () => {
  const names = Array.from({ length: 15 }, (_, at) => `till-${at}`);
  await using world = await shop(names.slice(0, 8));
  const { sim, devices } = world;
  const [first] = devices;
  const idleBytes = async (): Promise<number> => {
    await sim.advance(30_000);
    return trafficOf(first, () => sim.advance(300_000));
  };
  const atEight = await idleBytes();
  for (const name of names.slice(8)) await sim.add(device(name));
  await until(sim, () => names.slice(1).every((name) => reaches(first, name)));
  expect(atEight).toBeGreaterThan(0);
  expect(await idleBytes()).toBeLessThan(1.15 * atEight);
});
