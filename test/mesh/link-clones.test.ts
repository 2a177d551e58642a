/** A link over real sockets and disks. */
import { cp } from 'node:fs/promises';
import { expect, it } from 'vitest';
import type { Mesh } from '../../src/index.ts';
import { directory, node } from './mesh-nodes.ts';

const statusOf = (mesh: Mesh) => expect.poll(async () => (await mesh.links.list())[0], { timeout: 60_000 });

it('outlasts a new network key, refuses a copied data directory, and admits that when told to', async () => {
  const hub = await node({
    acceptLinks: ['127.0.0.1:0'],
    networkKey: 'a'.repeat(64),
    coordination: { validators: ['self'] },
    dataDir: await directory(),
  });
  const link = await hub.links.invite('shop-7', { grant: {} });
  const [dataDir, copied] = [await directory(), await directory()];
  const first = await node({ mode: 'hybrid', link, dataDir });
  await first.links.key();
  await first.stop();
  await cp(dataDir, copied, { recursive: true });
  await hub.access.rotateNetworkKey('b'.repeat(64));

  const original = await node({ mode: 'hybrid', link, dataDir });
  await statusOf(original).toMatchObject({ state: 'online' });
  const clone = await node({ mode: 'hybrid', link, dataDir: copied });
  await statusOf(clone).toMatchObject({ state: 'offline', problem: expect.stringContaining('clone') });
  await statusOf(hub).toMatchObject({ state: 'online', problem: expect.stringContaining('clone') });

  await clone.stop();
  const replacing = await hub.links.invite('shop-7', { replace: true });
  await statusOf(await node({ mode: 'hybrid', link: replacing, dataDir: copied })).toMatchObject({ state: 'online' });
  await statusOf(original).toMatchObject({ state: 'offline', problem: expect.stringContaining('replaced') });
});
