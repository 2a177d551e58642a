/** The released commit sends its hello at once, and knows neither the frame `proof` nor other transports. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { addressOf, beside, eventsOf, node, quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { loopback, networkKey, otherKey, overQuic } from '../p2p/libp2p/stock-peers.ts';
import { releasedPackage } from './releases.ts';

let createReleased: typeof createMesh;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  createReleased = (await import(/* @vite-ignore */ entry.href)).createMesh;
}, 900_000);

async function released(options: MeshOptions): Promise<Mesh> {
  const mesh = await createReleased({ mode: 'cluster', logger: quiet, ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

it.each([
  ['the release dials', node, released],
  ['the release is dialled', released, node],
])('over WebSockets with a key, when %s', async (_, listener, dialler) => {
  const first = await listener({ networkKey, listen: [loopback.WebSocket] });
  await first.registry.register('first', () => 'here');
  const refused = eventsOf(first, 'refused');
  const bootstrap = [addressOf(first)];
  expect(await (await dialler({ bootstrap, networkKey, listen: [] })).call('first', null)).toBe('here');
  expect(refused).toEqual([]);
  await expect(dialler({ bootstrap })).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
  await expect(dialler({ bootstrap, networkKey: otherKey })).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
  await expect(dialler({ bootstrap, networkKey, mesh: 'other' })).rejects.toMatchObject({ code: 'WRONG_MESH' });
});

it('the release takes a member with QUIC addresses, and is not harmed by its identify', async () => {
  const old = await released({});
  const refused = eventsOf(old, 'refused');
  const present = await beside([old], { listen: [loopback.QUIC, loopback.TCP], libp2p: { transports: [overQuic()] } });
  await present.libp2p.register('/mine/1.0.0', {});
  await present.registry.register('present', () => 'here');
  const late = await released({ bootstrap: [addressOf(old)], listen: [] });
  await pollUntil(() => late.registry.count() === 1);
  expect(await late.call('present', null)).toBe('here');
  expect(late.membership.get(present.id)?.addresses.join()).toContain('/quic-v1/p2p/');
  expect(refused).toEqual([]);
});
