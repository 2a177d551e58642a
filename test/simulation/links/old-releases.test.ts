/** A hub and a site refuse each other if one is too old, and lose nothing. `releases/older/links.test.ts` has real ones. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { LinkSession } from '../../../src/features/links/session/session.ts';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { findingOf, until, untilRefused, untilUp } from './bare-link.ts';
import { agent, fleet } from './mail.ts';

/** Lets a side name another version in the handshake. */
function pretending(): { hub?: string | undefined; site?: string | undefined } {
  const versions: ReturnType<typeof pretending> = {};
  const { ask } = LinkSession.prototype;
  const spy = vi.spyOn(LinkSession.prototype, 'ask');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(async function (this: LinkSession, name, input, more) {
    if (name !== 'link.hello') return ask.call(this, name, input, more);
    const hello = { ...(input as object), ...(versions.site && { version: versions.site }) };
    const reply = (await ask.call(this, name, hello, more)) as { terms?: object };
    return reply.terms && versions.hub ? { ...reply, terms: { ...reply.terms, version: versions.hub } } : reply;
  });
  return versions;
}

async function reconnect(sim: SimulatedMesh, shop: Mesh): Promise<void> {
  sim.partition([shop]);
  await until(sim, () => findingOf(shop));
  sim.heal();
}

/** Both sides send, and nothing arrives until the old side is upgraded, `ms` later. */
async function expectToWait({ sim, office, shop }: Awaited<ReturnType<typeof fleet>>, ms: number, upgrade: () => void) {
  const [ledger, till] = [agent(office, 'ledger/all'), agent(shop, 'till/shop')];
  await ledger.tell({ to: 'till/shop', items: ['a', 'b'] });
  await till.tell({ to: 'ledger/all', items: ['c', 'd'] });
  const notes = async () => [...(await till.notes()), ...(await ledger.notes())];
  await sim.advance(ms);
  expect(await notes()).toEqual([]);
  upgrade();
  await untilUp(sim, shop);
  await until(sim, async () => (await notes()).length >= 4);
  await sim.advance(30_000);
  expect(await notes()).toEqual(['a', 'b', 'c', 'd']);
  expect([findingOf(shop), findingOf(office, 'site versions'), findingOf(office, 'clones')]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
}

it('a hub refuses and names a site of 0.5.0, and their messages cross once after its upgrade', async () => {
  const versions = pretending();
  await using world = await fleet();
  const { sim, office, shop } = world;
  versions.site = '0.5.0';
  await reconnect(sim, shop);
  await untilRefused(sim, shop, /the hub refuses this site \(upgrade-quorate-here-to-0.6.0-or-later\)/);
  expect(findingOf(office, 'site versions')).toMatchObject({
    found: expect.stringContaining('shop (0.5.0)'),
    advice: expect.stringContaining('to 0.6.0 or straight to this release'),
  });
  expect(await office.links.list()).toMatchObject([{ problem: expect.stringContaining('0.5.0, which is too old') }]);
  await expectToWait(world, 60_000, () => (versions.site = undefined));
  expect(await office.links.list()).toMatchObject([{ state: 'online', problem: undefined }]);
});

it('a site of 0.4.0 does not use up its invitation', async () => {
  const versions = pretending();
  versions.site = '0.4.0';
  await using sim = await simulateMesh({ nodes: [{ acceptLinks: true, logLevel: 'silent' }] });
  const [office] = sim.nodes;
  const shop = await sim.add({ link: await office.links.invite('shop', { grant: {} }), logLevel: 'silent' });
  await untilRefused(sim, shop, /upgrade-quorate-here/);
  expect(await office.links.list()).toMatchObject([{ state: 'invited', problem: expect.stringContaining('0.4.0') }]);
  versions.site = undefined;
  await untilUp(sim, shop);
});

it('a site refuses a hub of 0.5.0, and their messages cross once after its upgrade', async () => {
  const versions = pretending();
  await using world = await fleet();
  const { sim, shop } = world;
  versions.hub = '0.5.0';
  await reconnect(sim, shop);
  await untilRefused(sim, shop, /the hub runs Quorate 0.5.0, which is too old for this site/);
  expect(findingOf(shop)?.advice).toContain('Upgrade the hub to 0.6.0 or later');
  // The hub admits more hellos meanwhile than the site's ratchet has marks.
  await expectToWait(world, 20 * 60_000, () => (versions.hub = undefined));
});
