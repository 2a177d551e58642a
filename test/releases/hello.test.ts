/** Today's node admits the last release, and refuses the older ones. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { checkRefusals } from '../../src/control/diagnosis/refusals.ts';
import type { createMesh, Mesh, MeshOptions } from '../../src/index.ts';
import { addressOf, eventsOf, node, quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { loopback, networkKey, otherKey, overQuic } from '../p2p/libp2p/stock-peers.ts';
import { lastRelease, type Release, releasedPackage, releases } from './releases.ts';

type Start = (options: MeshOptions) => Promise<Mesh>;
const creators = new Map<Release, typeof createMesh>();

beforeAll(async () => {
  for (const release of releases) {
    const entry = pathToFileURL(join(await releasedPackage(release), 'dist/index.js'));
    creators.set(release, (await import(/* @vite-ignore */ entry.href)).createMesh);
  }
}, 900_000);

function nodeOf(release: Release): Start {
  return async (options) => {
    const mesh = await (creators.get(release) as typeof createMesh)({ mode: 'cluster', logger: quiet, ...options });
    onTestFinished(() => mesh.stop());
    return mesh;
  };
}

describe.each([
  ['dials', node, nodeOf(lastRelease)],
  ['is dialled', nodeOf(lastRelease), node],
])('the last release %s', (_, listener, dialler) => {
  it.each([
    ['WebSockets', loopback.WebSocket, () => ({})],
    ['QUIC', loopback.QUIC, () => ({ libp2p: { transports: [overQuic()] } })],
  ])('over %s with a key', async (_, address, modules) => {
    const first = await listener({ networkKey, listen: [address], ...modules() });
    await first.registry.register('first', () => 'here');
    const refused = eventsOf(first, 'refused');
    const dial = (options: MeshOptions) => dialler({ bootstrap: [addressOf(first)], ...modules(), ...options });
    expect(await (await dial({ networkKey, listen: [] })).call('first', null)).toBe('here');
    expect(refused).toEqual([]);
    await expect(dial({})).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
    await expect(dial({ networkKey: otherKey })).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
    await expect(dial({ networkKey, mesh: 'other' })).rejects.toMatchObject({ code: 'WRONG_MESH' });
  });
});

const steps = 'Stop all nodes, upgrade them, and start them again';
const refusal = { code: 'WRONG_VERSION', message: expect.stringContaining(steps) };
const reason = expect.stringMatching(/^WRONG_VERSION: .*quorate 0\.[12]\.0/);

describe.each<[Release, string, MeshOptions]>([
  ['d54ad5b0', 'TCP', {}],
  ['d54ad5b0', 'TCP with a key', { networkKey }],
  ['bfe389bf', 'TCP', {}],
  ['ca58568b', 'TCP', {}],
  ['40d65591', 'TCP with a key', { networkKey }],
  ['bfe389bf', 'WebSockets with a key', { networkKey, listen: [loopback.WebSocket] }],
])("%s over %s is refused, and today's node names the steps", (release, _, options) => {
  it('when it dials', async () => {
    const present = await node(options);
    const refused = eventsOf(present, 'refused');
    await expect(nodeOf(release)({ ...options, bootstrap: [addressOf(present)] })).rejects.toMatchObject({
      code: 'WRONG_VERSION',
    });
    await pollUntil(() => refused.length > 0);
    expect(refused[0]).toMatchObject({ reason });
    expect(present.membership.members().map(({ id }) => id)).toEqual([present.id]);
    expect(JSON.stringify(checkRefusals(present.status()))).toMatch(new RegExp(`was refused .*${steps}`, 'i'));
  });

  it('when it is dialled', async () => {
    const old = await nodeOf(release)(options);
    const refused = eventsOf(old, 'refused');
    await expect(node({ ...options, bootstrap: [addressOf(old)] })).rejects.toMatchObject(refusal);
    await pollUntil(() => refused.length > 0);
    expect(refused[0]).toMatchObject({ reason });
  });
});
