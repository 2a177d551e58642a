/** What documents cost a site while nothing happens to them. The measure is a site of the same hub that has none. */
import { expect, it, vi } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { SimulatedMachine } from '../../../src/testing/simulated-machine.ts';
import { type SimulatedNodeOptions, simulateMesh } from '../../../src/testing.ts';
import { listOf } from './audit.ts';
import { grantOf } from './world.ts';

const minute = 60_000;
const grant = grantOf({ 'all/': ['read', 'write'], 'prices/': ['read'] });

async function write(mesh: Mesh, name: string, marker: string): Promise<void> {
  await using doc = await mesh.documents.open(name, { durable: mesh.links.site === undefined });
  listOf(doc).push([marker]);
}

it.each([{ devices: 1 }, { devices: 3 }])(
  'an idle site of $devices pays nothing for documents',
  async ({ devices }) => {
    using renewals = vi.spyOn(SimulatedMachine.prototype, 'renew');
    const siteOf = (zone: string, itsGrant: typeof grant): SimulatedNodeOptions[] =>
      Array.from({ length: devices }, () => ({ zone, link: { grant: itsGrant } }));
    await using sim = await simulateMesh({
      validators: 1,
      nodes: [{}, ...siteOf('shop', grant), ...siteOf('bare', {})],
    });
    const [office, ...others] = sim.nodes as [Mesh, Mesh, ...Mesh[]];
    const [shop, bare] = [others.slice(0, devices), others.slice(devices)] as [[Mesh, ...Mesh[]], Mesh[]];

    // Each write that must reach the disk asks how long that takes.
    const flushes = vi.fn(() => 0);
    for (const machine of renewals.mock.contexts as SimulatedMachine[])
      if (machine.site === 'shop') Object.defineProperty(machine, 'writeMs', { get: flushes });
    const bytesOf = (site: readonly Mesh[]): number =>
      site.map((mesh) => mesh.status().traffic).reduce((sum, one) => sum + one.bytesSent + one.bytesReceived, 0);
    async function costOf(work: () => Promise<unknown>): Promise<{ flushes: number; bytes: number; ofBare: number }> {
      const [before, bareBefore] = [bytesOf(shop), bytesOf(bare)];
      flushes.mockClear();
      await work();
      return { flushes: flushes.mock.calls.length, bytes: bytesOf(shop) - before, ofBare: bytesOf(bare) - bareBefore };
    }

    for (const mesh of shop) mesh.documents.keep({ prefix: '' });
    const busy = await costOf(async () => {
      for (let count = 0; count < 20; count++) await write(office, `prices/${count}`, 'set');
      for (const mesh of shop) await write(mesh, 'all/stock', 'counted');
      await write(office, 'all/draft', 'first');
      await office.documents.delete('all/draft');
      await write(office, 'all/draft', 'second');
      await sim.advance(minute);
    });
    expect(busy.flushes).toBeGreaterThan(0);
    expect(busy.bytes).toBeGreaterThan(busy.ofBare + 1_000);
    for (const mesh of shop) expect(await mesh.documents.list()).toHaveLength(22);
    await using _open = await shop[0].documents.open('all/stock');
    await sim.advance(13 * minute);

    const idle = await costOf(() => sim.advance(12 * minute));
    const beside = await costOf(async () => {
      for (let count = 0; count < 12; count++) {
        await write(office, `secret/${count % 3}`, 'changed');
        if (count % 4 === 3) await office.documents.delete('secret/0');
        await sim.advance(minute);
      }
    });
    for (const { flushes: writes, bytes, ofBare } of [idle, beside]) {
      expect(writes).toBe(0);
      // The devices of a site probe each other in a random order.
      expect(bytes).toBeLessThanOrEqual(ofBare * (devices === 1 ? 1 : 1.02));
    }
  },
);
