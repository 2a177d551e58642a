/** What a hub knows of the health of its sites. */
import { expect, it } from 'vitest';
import { report } from '../../../src/features/links/node/requests.ts';
import { defineAgent, type LinkStatus, type Mesh } from '../../../src/index.ts';
import { figures, type Now } from '../../../src/node/telemetry/figures.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seam } from './bare-link.ts';
import { noise } from './mail.ts';
import { quiet, shopWith, trafficOf } from './mirrors.ts';

const grant = {
  agents: [{ name: 'office/main', methods: ['count'] }],
  maps: [{ name: 'prices', can: ['read'] }],
} as const;
const office = defineAgent({
  name: 'office',
  actions: {
    count() {},
    announce: ({ send }, shop: string) => void send('till', shop)['recall']?.(),
  },
});
const tillOf = (actions: object) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    retryMessages: { retries: 0 },
    actions: { sell: ({ send }) => void send(office, 'main').count(), ...actions },
  });
const sound = tillOf({ recall() {} });
const jammed = tillOf({
  recall() {
    throw new Error('No paper for carol\u001b[2J');
  },
});

const linkOf = async (hub: Mesh, site = 'shop-7') =>
  (await hub.links.list()).find(({ name }) => name === site) as LinkStatus;
const checksOf = async (hub: Mesh) => (await linkOf(hub)).report?.findings.map(({ check }) => check);
const troublesAt = async (hub: Mesh) =>
  Object.fromEntries((await hub.links.list()).map(({ name, troubles }) => [name, troubles]));

it('shows stuck, failed and refused messages on any node, also of a site that is off, and after a restart', async () => {
  const tills = { sound, outdated: tillOf({}), jammed, mistyped: sound };
  const shops = Object.keys(tills).map((name) => ({
    ...shopWith(name === 'mistyped' ? {} : grant, name),
    release: 'v2',
  }));
  await using sim = await simulateMesh({ nodes: [quiet, { ...quiet, acceptLinks: false }, ...shops] });
  const [hub, worker, ...sites] = sim.nodes;
  const main = hub.agents.host(office).get('main');
  for (const [at, [name, till]] of Object.entries(tills).entries()) {
    await sites[at]?.agents.host(till).get(name).sell();
    await main.announce(name);
  }
  await sim.advance(100_000);
  const troubles = { sound: [], outdated: ['stuck'], jammed: ['failed'], mistyped: ['channels'] };
  expect(await troublesAt(worker)).toEqual(troubles);
  expect(await linkOf(worker, 'sound')).toMatchObject({
    release: 'v2',
    report: { findings: [], storage: { level: 'ok' }, mirror: { ageMs: 0 } },
  });
  expect(worker.health().ready).toBe(true);
  expect(worker.health().findings.map(({ check, found }) => [check, found.split(': ')[1]])).toEqual([
    ['site failures', 'jammed'],
    ['site channels', 'mistyped'],
    ['site runs', 'outdated'],
  ]);
  const metric = figures.find(({ name }) => name === 'quorate.sites.troubled');
  const readings = metric?.read?.({ sites: await worker.links.list() } as unknown as Now) ?? [];
  expect(Object.fromEntries(Array.from(readings, ([count, labels]) => [labels?.['quorate.trouble'], count]))).toEqual({
    copies: 0,
    stuck: 1,
    failed: 1,
    channels: 1,
    storage: 0,
    mirror: 0,
    other: 0,
    unknown: 0,
  });

  // Only the site has the texts, so an erasure there leaves nothing at the hub.
  expect((await worker.links.diagnose('jammed')).map(({ advice }) => advice).join()).toContain('carol\\u{1b}[2J');
  expect(JSON.stringify([await worker.links.list(), worker.health()])).not.toMatch(/carol|till/);

  await hub.links.setGrant('mistyped', grant);
  const { report: last } = await linkOf(hub, 'jammed');
  sim.crash(sites[2] as Mesh);
  await sim.restart(worker);
  const restarted = await sim.restart(hub);
  restarted.agents.host(office);
  await sim.advance(100_000);
  expect(await troublesAt(restarted)).toEqual({ ...troubles, mistyped: [] });
  const off = await linkOf(restarted, 'jammed');
  expect(off).toMatchObject({ state: 'offline', report: { at: last?.at, findings: last?.findings } });
  expect(restarted.health().findings).toContainEqual(
    expect.objectContaining({ check: 'site failures', since: last?.findings[0]?.since }),
  );
  expect(off.report?.mirror?.ageMs).toBeGreaterThan(60_000);
  await expect(restarted.links.diagnose('jammed')).rejects.toMatchObject({ code: 'NOT_DELIVERED' });
  await expect(restarted.links.diagnose('jamed')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

it('sends no more in lasting trouble than a site that does not report', async () => {
  const mute = { ...quiet, zone: 'mute', link: { grant, offer: {} } };
  await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant), mute] });
  const [hub, ...sites] = sim.nodes;
  await sites[0].agents.host(jammed).get('shop-7').sell();
  await hub.agents.host(office).get('main').announce('shop-7');
  await sim.advance(400_000);
  const { report: before } = await linkOf(hub);
  expect(await checksOf(hub)).toEqual(['messages']);
  const idle = sim.advance(900_000);
  const [reporting, silent = 0] = await Promise.all(sites.map((site) => trafficOf(site, () => idle)));
  expect(reporting).toBeLessThan(silent + 100);
  expect((await linkOf(hub)).report?.at).toBe(before?.at);
});

it('shows the age of a mirror that a thin line holds back, until it has caught up', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, shopWith(grant)] });
  const [hub, site] = sim.nodes;
  await sim.advance(30_000);
  sim.throttle(site, { bytesPerSecond: 4_000 });
  await hub.coordination.map('prices').set('all', noise(900_000));
  await sim.advance(190_000);
  const { troubles, report: behind } = await linkOf(hub);
  expect(troubles).toEqual(['mirror']);
  expect(behind?.mirror?.ageMs).toBeCloseTo(190_000, -4);
  await sim.advance(120_000);
  expect(await linkOf(hub)).toMatchObject({ troubles: [], report: { mirror: { ageMs: 0 } } });
});

it('reports for all devices of a site, and when they have lost their quorum', async () => {
  const devices = ['v1', 'v1', 'v2'].map((release) => ({ ...shopWith(grant), release }));
  await using sim = await simulateMesh({ nodes: [quiet, ...devices] });
  const [hub, ...all] = sim.nodes;
  await sim.advance(30_000);
  expect(await linkOf(hub)).toMatchObject({ release: 'v1 v2', troubles: [] });
  const others = all.filter((device) => !seam(device).holds('hub'));
  await others[0]?.drain();
  await sim.advance(30_000);
  expect(await checksOf(hub)).toEqual(['stopping']);
  for (const device of others) sim.pause(device);
  await sim.advance(35_000);
  expect(await checksOf(hub)).toEqual(expect.arrayContaining(['agreement', 'devices']));
  expect(hub.health()).toMatchObject({ ready: true, findings: [{ check: 'site health', level: 'warn' }] });
});

it('needs the consent of a partner and of a narrowed offer, and forgets a report when that is withdrawn', async () => {
  const partner = { ...quiet, mode: 'cluster', home: 'acme', release: 'v1', link: { grant: {} } } as const;
  await using sim = await simulateMesh({ nodes: [quiet, partner] });
  const [hub] = sim.nodes;
  const invitation = await hub.links.invite('shop-7', { grant });
  const offering = (prefix: string) => ({ invitation, offer: { agents: [{ prefix, can: ['operate'] as const }] } });
  const site = await sim.add({ ...quiet, link: offering('') });
  await sim.advance(30_000);
  expect(await troublesAt(hub)).toEqual({ acme: ['unknown'], 'shop-7': [] });
  await sim.restart(site, { link: offering('till/') });
  await sim.advance(30_000);
  for (const name of ['acme', 'shop-7']) {
    expect(await linkOf(hub, name)).toMatchObject({ state: 'online', release: undefined, troubles: ['unknown'] });
    await expect(hub.links.diagnose(name)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  }
});

it('stores few reports of a site that sends many, and then its last', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, shopWith({})] });
  const [hub, site] = sim.nodes;
  await sim.advance(30_000);
  const stored = new Set<string | undefined>();
  for (let at = 1; at <= 120; at++) {
    await seam(site).ask('hub', report, { backlog: 0, kinds: [], condition: { releases: [`v${at}`], findings: [] } });
    await sim.advance(1_000);
    stored.add((await linkOf(hub)).release);
  }
  expect(stored.size).toBeLessThanOrEqual(7);
  await sim.advance(65_000);
  expect((await linkOf(hub)).release).toBe('v120');
});
