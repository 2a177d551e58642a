import * as v from 'valibot';
import { expect, it } from 'vitest';
import { type Mesh, QuorateError } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { findingOf, grant, ping, request, seam, shop, until, untilRefused, untilUp } from './bare-link.ts';

const work = request('test.work');
const holderAmong = (nodes: readonly Mesh[], peer: string): Mesh =>
  nodes.find((node) => seam(node).holds(peer)) as Mesh;
const aborted = (signal: AbortSignal): Promise<string> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve('aborted')));

it('lets every node of either side ask, whichever has the connection', async () => {
  await using sim = await simulateMesh({ nodes: [{}, {}, { acceptLinks: false }, shop, shop] });
  const subjects = await Promise.all(sim.nodes.map((node) => ping(sim, node)));
  expect(subjects).toEqual(['link:hub', 'link:hub', 'link:hub', 'link:shop-7', 'link:shop-7']);
});

it('relays a stream no faster than it is read, and its cancellation', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { acceptLinks: false }, shop] });
  const [, worker, site] = sim.nodes;
  let made = 0;
  let ended: AbortSignal | undefined;
  seam(site).serve(work, async function* (_, { signal }) {
    ended = signal;
    while (made < 10_000) yield String(made++);
  });
  for await (const item of seam(worker).follow('shop-7', work, '')) {
    if (item !== '100') continue;
    await sim.advance(3_000);
    break;
  }
  await until(sim, () => ended?.aborted);
  expect(made).toBeLessThan(200);
});

it('moves the link to the device that can reach the hub, and takes that for no clone', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop, shop] });
  const [hub, ...devices] = sim.nodes;
  const first = holderAmong(devices, 'hub');
  sim.partition([first], [hub]);
  await until(sim, () => devices.some((device) => device !== first && seam(device).holds('hub')));
  await untilUp(sim, first);
  expect(await ping(sim, first)).toBe('link:shop-7');
  expect(await hub.links.list()).toMatchObject([{ state: 'online', problem: undefined }]);
});

it('leaves a node that has lost its validators, and one that has crashed', async () => {
  await using sim = await simulateMesh({ nodes: [{}, {}, {}, {}, shop] });
  const hubs = sim.nodes.slice(0, 4);
  const without = (node: Mesh): Mesh[] => hubs.filter((other) => other !== node);
  const first = holderAmong(hubs, 'shop-7');
  sim.partition([first], without(first));
  await until(sim, () => holderAmong(without(first), 'shop-7'));
  sim.heal();
  const second = holderAmong(without(first), 'shop-7');
  sim.crash(second);
  await until(
    sim,
    () => holderAmong(without(second), 'shop-7') && without(second).every((node) => seam(node).isUp('shop-7')),
  );
  expect(await ping(sim, first)).toBe('link:hub');
});

it('takes an absent site for normal, which itself says why it has no link', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, site] = sim.nodes;
  const findings = hub.health().findings;
  const [online] = await hub.links.list();
  expect(online).toMatchObject({ name: 'shop-7', state: 'online', version: site.status().version, grant });
  expect(online?.key).toBe(await site.links.key());

  sim.partition([site]);
  await untilRefused(sim, site, /cannot be reached at \/memory\/node1/);
  await sim.advance(120_000);
  const [offline] = await hub.links.list();
  expect(offline?.state).toBe('offline');
  expect(Number(offline?.lastSeenAt) - Number(online?.lastSeenAt)).toBeLessThan(60_000);
  expect(hub.health().findings).toEqual(findings);
  const askedAt = sim.now;
  for (const node of sim.nodes)
    await expect(ping(sim, node)).rejects.toMatchObject({ code: 'NOT_DELIVERED', data: { reason: 'link-down' } });
  expect(sim.now).toBe(askedAt);

  sim.heal();
  await until(sim, () => findingOf(site) === undefined);
  expect(await site.links.list()).toMatchObject([{ name: 'hub', state: 'online', key: await hub.links.key() }]);
});

it('remembers when it last saw a site that went off during a crash of the hub', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const lastSeen = async (): Promise<number> => Number((await sim.nodes[0].links.list())[0]?.lastSeenAt);
  await sim.advance(30_000);
  const crashedAt = await lastSeen();
  for (const node of sim.nodes) sim.crash(node);
  await sim.restart(sim.nodes[0]);
  await sim.advance(200_000);
  await sim.restart(sim.nodes[0]);
  expect(Math.abs((await lastSeen()) - crashedAt)).toBeLessThan(10_000);
});

it('applies a new grant at once, and ends what ran under the former', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { acceptLinks: false }, shop] });
  const [hub, worker, site] = sim.nodes;
  seam(hub).serve(work, async function* (name, { peer, signal }) {
    yield String(peer.principal.may({ verb: 'call', resource: 'agents', name }));
    await aborted(signal);
  });
  const open = seam(site).follow('hub', work, 'ledger/all')[Symbol.asyncIterator]();
  expect((await open.next()).value).toBe('true');
  await worker.links.setGrant('shop-7', { agents: ['stock/all'] });
  await expect(open.next()).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME', data: { reason: 'ended' } });
  expect(await seam(site).ask('hub', work, 'ledger/all')).toBe('false');
  expect(await seam(site).ask('hub', work, 'stock/all')).toBe('true');
  await until(sim, () => seam(site).grantAt('hub')?.agents?.[0] === 'stock/all');
});

it('keeps a site within the limits of its grant, and tells it nothing of other errors', async () => {
  const link = { grant: { limits: { openRequests: 4, maxBytes: 1_024 } } };
  await using sim = await simulateMesh({ nodes: [{}, { ...shop, link }] });
  const [hub, site] = sim.nodes;
  seam(hub).serve(work, async (input) => {
    if (input === 'NOT_FOUND' || input === 'STOPPED') throw new QuorateError(input, 'shop-8', { similar: 'shop-8' });
    await sim.advance(100);
    return input;
  });
  const ask = (input: unknown, asked = work) =>
    seam(site)
      .ask('hub', asked, input as string)
      .catch((error: QuorateError) => JSON.stringify(error));
  expect(await ask('NOT_FOUND')).toMatch(/^(?!.*shop-8).*NOT_FOUND/);
  expect(await ask('STOPPED')).toContain('UNKNOWN_OUTCOME');
  expect(await ask(7)).toContain('INVALID_ARGUMENT');
  expect(await ask('x'.repeat(100_000))).toContain('PAYLOAD_TOO_LARGE');
  expect(await ask('', request('test.later'))).toContain('WRONG_VERSION');
  expect(await ask('', { ...work, reply: v.literal('other') })).toContain('WRONG_VERSION');
  const answers = await Promise.all([...'abcde'].map((letter) => ask(letter)));
  expect([answers[0], answers[4]]).toEqual(['a', expect.stringContaining('RATE_LIMITED')]);
});

it.each(['cancel', 'keep'] as const)('ends a link with one ban (work: %s), until it is lifted', async (how) => {
  await using sim = await simulateMesh({ nodes: [{}, { acceptLinks: false }, shop] });
  const [hub, worker, site] = sim.nodes;
  const waits = hub.workflows.define('waits', (flow) => flow.sleep(3_600_000));
  const run = await waits.start(undefined, { subject: 'link:shop-7' });
  await worker.access.ban('link:shop-7', { work: how });
  expect(seam(worker).isUp('shop-7')).toBe(false);
  await untilRefused(sim, site, /banned this site/);
  expect(await hub.links.list()).toMatchObject([{ state: 'banned' }]);
  expect((await run.status())?.state === 'cancelled').toBe(how === 'cancel');
  await worker.access.unban('link:shop-7');
  await untilUp(sim, site);
  expect(await ping(sim, site)).toBe('link:shop-7');
});

it.each(['hybrid', 'cluster'] as const)('lets a %s site ban its hub', async (mode) => {
  await using sim = await simulateMesh({ nodes: [{}, { ...shop, mode }] });
  const [, site] = sim.nodes;
  await site.access.ban('link:hub');
  await untilRefused(sim, site, /banned its hub/);
  await site.access.unban('link:hub');
  await untilUp(sim, site);
});

it("gives no token the subject of a link, but leaves other subjects with 'link:' alone", async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const [hub, site] = sim.nodes;
  const refusal = { code: 'NOT_PERMITTED', message: expect.stringContaining('subject of a link') };
  for (const subject of ['link:shop-7', 'link:shop-7/ada'])
    await expect(hub.access.grant({ subject })).rejects.toMatchObject(refusal);
  await expect(site.access.grant({ subject: 'link:hub' })).rejects.toMatchObject(refusal);
  const token = await hub.access.grant({ subject: 'link:shop-8' });
  expect((await hub.access.verify(token)).subject).toBe('link:shop-8');
  await hub.links.invite('shop-8', { grant });
  await expect(hub.access.verify(token)).rejects.toMatchObject(refusal);
});
