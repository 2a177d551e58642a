/** Release 0.5.0 knows no crews. Its hubs and sites link as before with those that do. */
import { expect, test } from 'vitest';
import { freePort } from '../../ports.ts';
import { temporaryFolder } from '../folders.ts';
import { releasedPackage } from '../releases.ts';
import { RemoteNode } from '../remote-node.ts';

async function openStage() {
  const stack = new AsyncDisposableStack();
  const folder = (): string => stack.use(temporaryFolder()).folder;
  async function start(options: object, from?: string, state = folder()): Promise<RemoteNode> {
    const node = stack.use(new RemoteNode({ from, state, options }));
    await node.call('openDesk');
    return node;
  }
  return {
    released: await releasedPackage('d0f56c56'),
    folder,
    start,
    startHub: async (from?: string) => start({ acceptLinks: [`127.0.0.1:${await freePort()}`] }, from),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

const withNeighbours = (invitation: string, port: number, addresses: string[] = []) => ({
  mode: 'hybrid',
  link: { invitation, neighbours: { listen: [`127.0.0.1:${port}`], addresses, multicast: false } },
});
const receivedBy = (node: RemoteNode) => expect.poll(() => node.call('receivedParcels'));
const parcels = ['first file', 'first note'];

async function expectToWork(hub: RemoteNode, site: RemoteNode): Promise<void> {
  for (const node of [hub, site]) await node.call('postParcels', 'first');
  for (const node of [hub, site]) {
    await receivedBy(node).toEqual(parcels);
    expect(await node.call('orderFile', 'a result')).toBe(true);
    expect(await node.call('fetchFile', 'a reply')).toBe(true);
  }
  await hub.call('publishFile', 'prices');
  await expect.poll(() => site.call('hasFile', 'prices')).toBe(true);
}

test('a released site in a crew works with its hub, and after its upgrade gets the roster and what has waited', async () => {
  await using stage = await openStage();
  const hub = await stage.startHub();
  const [link, state, port] = [await hub.call('inviteNorth'), stage.folder(), await freePort()];
  const released = await stage.start({ mode: 'hybrid', link }, stage.released, state);
  await expect.poll(() => hub.call('linkStatus')).toMatchObject({ state: 'online' });
  const south = await stage.start(withNeighbours(await hub.call('formCrew'), port));
  await expect.poll(() => south.call('linkStatus')).toMatchObject({ state: 'online' });
  await south.call('tellNeighbour', { site: 'north', label: 'waited' });
  await expectToWork(hub, released);
  expect(released.logged).toBe('');

  await released.kill();
  const north = await stage.start(withNeighbours(link, 0, [`127.0.0.1:${port}`]), undefined, state);
  await receivedBy(north).toEqual([...parcels, 'waited']);
  await hub.kill();
  await north.call('tellNeighbour', { site: 'south', label: 'without the hub' });
  await receivedBy(south).toEqual(['without the hub']);
});

test('a site with neighbours works with a released hub', async () => {
  await using stage = await openStage();
  const hub = await stage.startHub(stage.released);
  const site = await stage.start(withNeighbours(await hub.call('inviteNorth'), 0));
  await expect.poll(() => site.call('linkStatus')).toMatchObject({ state: 'online' });
  await expectToWork(hub, site);
  expect([hub.logged, site.logged]).toEqual(['', '']);
});
