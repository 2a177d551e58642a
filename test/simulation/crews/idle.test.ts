/** What a crew costs while nothing happens in it. */
import { expect, it, vi } from 'vitest';
import { SimulatedMachine } from '../../../src/testing/simulated-machine.ts';
import { seam } from '../links/bare-link.ts';
import { shop, tell } from './shop.ts';

const minute = 60_000;

it('an idle crew writes nothing, also while some are off and couriers carry messages for them', async () => {
  using renewals = vi.spyOn(SimulatedMachine.prototype, 'renew');
  await using world = await shop(['a', 'b', 'c']);
  const { sim, office, devices } = world;
  const [a, b, c] = devices;
  // Each write that must reach the disk asks how long that takes.
  const flushes = vi.fn(() => 0);
  for (const machine of renewals.mock.contexts as SimulatedMachine[])
    if (machine.site !== undefined) Object.defineProperty(machine, 'writeMs', { get: flushes });
  const requests = [a, b].map((mesh) => vi.spyOn(seam(mesh), 'ask'));
  async function idleAfter(settleMs: number): Promise<{ flushes: number; requests: string[] }> {
    await sim.advance(settleMs);
    for (const spy of [flushes, ...requests]) spy.mockClear();
    await sim.advance(12 * minute);
    const names = requests.flatMap(({ mock }) => mock.calls.map(([, { name }]) => name));
    return { flushes: flushes.mock.calls.length, requests: [...new Set(names)] };
  }

  expect(await idleAfter(13 * minute)).toEqual({ flushes: 0, requests: [] });
  for (const lost of [office, c]) sim.crash(lost);
  await sim.advance(minute);
  await Promise.all([tell(a, 'till/c', 1), tell(b, 'till/c', 1)]);
  expect(flushes).toHaveBeenCalled();
  // The runs that have ended are deleted meanwhile, and a checkpoint then erases them.
  const apart = await idleAfter(20 * minute);
  expect(seam(b).carried()).toHaveLength(2);
  expect(apart).toEqual({ flushes: 0, requests: ['crew.addresses'] });
});
