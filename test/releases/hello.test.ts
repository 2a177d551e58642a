/** Today's node admits the last release, if that has the key and the name of the mesh. */
import { describe, expect, it } from 'vitest';
import type { MeshOptions } from '../../src/index.ts';
import { addressOf, eventsOf, node } from '../mesh/mesh-nodes.ts';
import { loopback, networkKey, otherKey, overQuic } from '../p2p/libp2p/stock-peers.ts';
import { released } from './released-mesh.ts';

describe.each([
  ['dials', node, released],
  ['is dialled', released, node],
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
