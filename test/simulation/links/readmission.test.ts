/** What a site sells while the hub refuses it is counted once, when it has a link again. */
import { expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { grant, seam, shop, until, untilRefused, untilUp } from './bare-link.ts';

const ledger = defineAgent({
  name: 'ledger',
  state: { items: [] as string[] },
  actions: {
    count: ({ state }, item: string) => void state.items.push(item),
    items: ({ state }) => [...state.items],
    restock: ({ send }): void => void send(till, 'shop-7').sell('stock'),
  },
  clients: ['count'],
});
const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: {},
  actions: { sell: ({ send }, item: string): void => void send(ledger, 'all').count(item) },
});

const sell = (site: Mesh, item: string, key = 'shop-7') => site.agents.get(till, key).sell(item);

async function hosting(starting: Mesh | Promise<Mesh>): Promise<Mesh> {
  const mesh = await starting;
  if (mesh.status().mode === 'hybrid') mesh.agents.host(till);
  else mesh.agents.host(ledger);
  return mesh;
}

async function expectCounted(sim: SimulatedMesh, hub: Mesh, items: readonly string[]): Promise<void> {
  const read = () => hub.agents.get(ledger, 'all').items();
  await until(sim, async () => (await read()).includes(items.at(-1) as string));
  expect(await read()).toEqual(items);
}

const readmit = async (sim: SimulatedMesh, hub: Mesh, site: Mesh): Promise<Mesh> =>
  hosting(sim.restart(site, { link: await hub.links.invite('shop-7', { grant, replace: true }) }));

it('counts the sales of a site that joined after the backup of a restored hub', async () => {
  await using sim = await simulateMesh({ nodes: [{ acceptLinks: true }] });
  const lost = await hosting(sim.nodes[0]);
  const link = await lost.links.invite('shop-7', { grant });
  const backup = sim.backUp(lost);
  const site = await hosting(sim.add({ link }));
  await sell(site, 'tea');
  await expectCounted(sim, lost, ['tea']);
  const hub = await hosting((await sim.restore(backup))[0]);
  await untilRefused(sim, site, /restored from an earlier backup/);
  await sell(site, 'cake');
  await readmit(sim, hub, site);
  await expectCounted(sim, hub, ['tea', 'cake']);
});

it('counts the sales of an old image, and then those of a new device that had the used invitation', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop] });
  const hub = await hosting(sim.nodes[0]);
  const first = await hosting(sim.nodes[1]);
  await sell(first, 'tea');
  const backup = sim.backUp(first);
  await sell(await hosting(sim.restart(first)), 'cake');
  await expectCounted(sim, hub, ['tea', 'cake']);

  const image = await hosting((await sim.restore(backup))[0]);
  await untilRefused(sim, image, /old disk image/);
  await sell(image, 'milk');
  const admitted = await readmit(sim, hub, image);
  await expectCounted(sim, hub, ['tea', 'cake', 'milk']);

  const device = await hosting(sim.replace(admitted));
  await untilRefused(sim, device, /another device/);
  await sell(device, 'jam');
  await readmit(sim, hub, device);
  await expectCounted(sim, hub, ['tea', 'cake', 'milk', 'jam']);
});

it('lists the backlog in both directions, on any node', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { acceptLinks: false }, shop] });
  const [hub, worker, site] = sim.nodes;
  await Promise.all([hosting(hub), hosting(site)]);
  const backlogAt = async (node: Mesh) => (await node.links.list())[0]?.backlog;
  await until(sim, () => seam(hub).peer('shop-7')?.kinds.includes('till'));
  sim.partition([site]);
  await untilRefused(sim, site, /no link/);
  await Promise.all([sell(site, 'tea'), sell(site, 'cake'), hub.agents.get(ledger, 'all').restock()]);
  await until(sim, async () => (await backlogAt(worker))?.outgoing === 1 && (await backlogAt(site))?.outgoing === 2);
  sim.heal();
  await untilUp(sim, site);
  await until(sim, async () => (await backlogAt(worker))?.incoming === 0);
  expect(await backlogAt(worker)).toEqual({ outgoing: 0, incoming: 0 });

  await hub.links.setGrant('shop-7', {});
  await sell(site, 'jam');
  await until(sim, async () => (await backlogAt(worker))?.incoming === 1);
});

it('lets a hybrid member of a hub start and sell while it cannot read the links', async () => {
  await using sim = await simulateMesh({ nodes: [{}, shop, { mode: 'hybrid', zone: 'member' }] });
  await sell(await hosting(sim.nodes[2]), 'tea', 'member');
  await sim.advance(5_000);
  sim.crash(sim.nodes[0]);
  await sell(await hosting(sim.restart(sim.nodes[2])), 'cake', 'member');
  await expectCounted(sim, await hosting(sim.restart(sim.nodes[0])), ['tea', 'cake']);
});
