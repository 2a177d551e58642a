/** Today's node and a released one carry calls both ways, on every kind of connection, whichever dials. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createMesh, type MeshOptions } from '../../src/index.ts';
import { quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const versions = { present: createMesh, released: createMesh };
type Version = keyof typeof versions;
type Mesh = Awaited<ReturnType<typeof start>>;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage(lastRelease), 'dist/index.js'));
  versions.released = (await import(/* @vite-ignore */ entry.href)).createMesh;
}, 900_000);

async function start(version: Version, options: MeshOptions) {
  const mesh = await versions[version]({ mode: 'cluster', logger: quiet, discover: false, listen: [], ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

async function callEachOther(a: Mesh, b: Mesh): Promise<void> {
  await a.registry.register('a', (text: string) => text);
  await b.registry.register('b', (text: string) => text);
  await pollUntil(() => a.registry.count() === 2 && b.registry.count() === 2);
  const text = 'x'.repeat(1_000_000);
  expect([(await a.call('b', text)) === text, (await b.call('a', text)) === text]).toEqual([true, true]);
}

describe.each([
  ['without a network key', {}],
  ['with a network key', { networkKey: '0123456789abcdef'.repeat(4) }],
])('%s', (_, key) => {
  it.each<[Version, Version, string]>([
    ['present', 'released', ''],
    ['released', 'present', ''],
    ['present', 'released', '/ws'],
    ['released', 'present', '/ws'],
  ])('the %s node dials the %s one (tcp%s)', async (dialler, listener, ws) => {
    const listening = await start(listener, { ...key, listen: [`/ip4/127.0.0.1/tcp/0${ws}`] });
    await callEachOther(await start(dialler, { ...key, bootstrap: [...listening.status().addresses] }), listening);
  });

  it.each<[Version, Version, Version]>([
    ['present', 'released', 'released'],
    ['released', 'present', 'present'],
  ])('a %s node reaches a %s one through a %s relay', async (from, to, between) => {
    const relay = await start(between, { ...key, listen: ['/ip4/127.0.0.1/tcp/0'] });
    const hidden = { ...key, bootstrap: [...relay.status().addresses] };
    const target = await start(to, hidden);
    await callEachOther(await start(from, hidden), target);
  });
});
