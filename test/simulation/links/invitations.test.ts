import { expect, it } from 'vitest';
import type { Logger, Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { findingOf, grant, ping, seam, shop, until, untilRefused, untilUp } from './bare-link.ts';

const onlyHub = { nodes: [{ acceptLinks: true }] } as const;

async function readmit(sim: SimulatedMesh, hub: Mesh, site: Mesh): Promise<Mesh> {
  const link = await hub.links.invite('shop-7', { grant, replace: true });
  const again = await sim.restart(site, { link });
  await untilUp(sim, again);
  return again;
}

it('admits one device, also after its invitation would have expired, and logs no secret', async () => {
  const logged: unknown[] = [];
  const log = (...line: unknown[]): void => void logged.push(line);
  const logger: Logger = { debug: log, info: log, warn: log, error: log };
  await using sim = await simulateMesh({ nodes: [{ acceptLinks: true, logger }] });
  const [hub] = sim.nodes;
  const link = await hub.links.invite('shop-7', { grant, expiresInMs: 20_000 });
  expect(await hub.links.list()).toMatchObject([{ state: 'invited', lastSeenAt: undefined }]);
  const first = await sim.add({ link, logger });
  await sim.advance(20_000);
  const again = await sim.restart(first);
  await untilUp(sim, again);
  const other = await sim.replace(again);
  await untilRefused(sim, other, /another device has redeemed/);
  expect(JSON.stringify(logged)).toContain('another device');
  expect(JSON.stringify([logged, other.status(), other.health()])).not.toContain(link.slice(0, 12));
});

it('refuses an expired invitation, and one that a later one has ended', async () => {
  await using sim = await simulateMesh(onlyHub);
  const [hub] = sim.nodes;
  const link = await hub.links.invite('shop-7', { grant, expiresInMs: 1 });
  await sim.advance(1_000);
  const site = await sim.add({ link });
  await untilRefused(sim, site, /has expired/);
  expect(await hub.links.list()).toMatchObject([{ state: 'expired' }]);
  await expect(site.links.key({ timeoutMs: 100 })).rejects.toThrow(/has expired/);
  await hub.links.invite('shop-7', {});
  await untilRefused(sim, site, /a later one/);
});

it('explains the likely mistakes', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [{ links }, site] = sim.nodes;
  const many = Array.from({ length: 5_000 }, (_, index) => `agent/${index}`);
  await expect(links.invite('shop-7', { grant })).rejects.toThrow(/replace: true/);
  await expect(links.invite('shop-8', { replace: true })).rejects.toThrow(/needs a grant/);
  await expect(links.invite('hub', { grant })).rejects.toThrow(/must not be 'hub'/);
  await expect(links.invite('a', { grant: { agent: [] } as object })).rejects.toThrow(/grant.agent/);
  await expect(links.invite('a', { grant: [] as object })).rejects.toThrow(/grant/);
  await expect(links.invite('a', { grant: { subject: 'ada' } as object })).rejects.toThrow(/must be left out/);
  await expect(links.invite('a', { grant: { agents: many } })).rejects.toThrow(/Use a prefix/);
  await expect(links.setGrant('shop-8', grant)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(site.links.invite('a', { grant })).rejects.toThrow(/node of its hub/);
  await using plain = await simulateMesh({ nodes: 1 });
  await expect(plain.nodes[0].links.invite('a', { grant })).rejects.toThrow(/acceptLinks/);
  expect(await plain.nodes[0].links.list()).toEqual([]);
});

it('lists more sites than one answer holds, on a node that joins later', async () => {
  await using sim = await simulateMesh(onlyHub);
  const large = { agents: Array.from({ length: 2_000 }, (_, index) => `a/${index}`) };
  const names = Array.from({ length: 20 }, (_, index) => `shop-${index}`).sort();
  await Promise.all(names.map((name) => sim.nodes[0].links.invite(name, { grant: large })));
  const worker = await sim.add();
  expect((await worker.links.list()).map(({ name }) => name)).toEqual(names);
});

it('follows new keys of every sort that came while the site was off, with a clock of 1970', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, first] = sim.nodes;
  const link = await hub.links.invite('shop-8', { grant });
  sim.crash(first);
  sim.stepClock(first, -Date.UTC(2026, 0, 1));
  await hub.links.rotateKey();
  await hub.links.rotateKey();
  await hub.access.rotateSigningKey({ graceMs: 0 });
  const site = await sim.restart(first);
  await untilUp(sim, site);
  await untilUp(sim, await sim.add({ link }));

  await hub.links.rotateKey();
  await until(sim, async () => (await site.links.list())[0]?.key === (await hub.links.key()));
  expect(seam(site).origin).toBe(seam(hub).origin);
  expect(await ping(sim, await readmit(sim, hub, site))).toBe('link:shop-7');
});

it('outlives all machines and addresses of the hub', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [old, first] = sim.nodes;
  const next = await sim.add();
  await old.coordination.validators.add(next.id);
  await sim.advance(10_000);
  await Promise.all([old, next].map((node) => node.coordination.validators.remove(old.id)));
  await until(sim, () => next.coordination.status().validators.join() === next.id);
  await first.stop();
  await old.stop();
  await untilUp(sim, await sim.restart(first));
  expect(await ping(sim, next)).toBe('link:hub');
});

it('keeps the sites of a restored hub, and voids its open invitations', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [lost, first] = sim.nodes;
  const link = await lost.links.invite('shop-8', { grant });
  const backup = sim.backUp(lost);
  const site = await sim.restart(first);
  await untilUp(sim, site);
  const [hub] = await sim.restore(backup);
  await untilRefused(sim, await sim.add({ link }), /void/);
  await untilUp(sim, site);
  expect(await hub.links.list()).toMatchObject([{ state: 'online', problem: undefined }, { state: 'expired' }]);
});

it('refuses a hub that has gone back to a retired key, until it invites the site again', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [lost, site] = sim.nodes;
  const backup = sim.backUp(lost);
  await lost.links.rotateKey();
  await sim.advance(1_000);
  const [hub] = await sim.restore(backup);
  await untilRefused(sim, site, /does not have the hub's key/);
  await readmit(sim, hub, site);
});

it('refuses an old disk image on both sides, and admits it with a new invitation', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, first] = sim.nodes;
  const origin = seam(hub).peer('shop-7')?.origin;
  const backup = sim.backUp(first);
  await untilUp(sim, await sim.restart(first));
  const [image] = await sim.restore(backup);
  await untilRefused(sim, image, /clone or an old disk image/);
  await until(sim, () => findingOf(hub, 'clones')?.found.includes("'shop-7'"));

  const site = await readmit(sim, hub, image);
  await until(sim, () => findingOf(hub, 'clones') === undefined);
  expect(seam(hub).peer('shop-7')?.origin).toBe(origin);
  await untilUp(sim, await sim.replace(await sim.restart(site, { link: { grant } })));
  expect(seam(hub).peer('shop-7')?.origin).not.toBe(origin);
});

it('keeps a stolen device out when the ban is lifted for its successor', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, stolen] = sim.nodes;
  await hub.access.ban('link:shop-7');
  await hub.links.invite('shop-7', { replace: true });
  await hub.access.unban('link:shop-7');
  await untilRefused(sim, stolen, /has replaced this one/);
});

it('keeps its link when a new invitation fails, and says so', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const link = await sim.nodes[0].links.invite('shop-7', { replace: true, expiresInMs: 1 });
  const site = await sim.restart(sim.nodes[1], { link });
  await until(sim, () => findingOf(site)?.found.match(/keeps its former link.*expired/));
  expect(await ping(sim, site)).toBe('link:shop-7');
});

it('forgets only a site that is not online, and tells it so', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, first] = sim.nodes;
  await expect(hub.homes.forget('shop-7')).rejects.toMatchObject({ code: 'CONFLICT' });
  await first.stop();
  await until(sim, () => !seam(hub).isUp('shop-7'));
  await hub.homes.forget('shop-7');
  expect(await hub.links.list()).toEqual([]);
  const site = await sim.restart(first);
  await untilRefused(sim, site, /forgotten/);
  await readmit(sim, hub, site);
});
