/** Today's node refuses the releases before the last. */
import { describe, expect, it } from 'vitest';
import { checkRefusals } from '../../../src/control/diagnosis/refusals.ts';
import type { MeshOptions } from '../../../src/index.ts';
import { addressOf, eventsOf, node } from '../../mesh/mesh-nodes.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { loopback, networkKey } from '../../p2p/libp2p/stock-peers.ts';
import { released } from '../released-mesh.ts';
import type { Release } from '../releases.ts';

const steps = 'Stop all nodes, upgrade them, and start them again';
const refusal = { code: 'WRONG_VERSION', message: expect.stringContaining(steps) };
const reason = expect.stringMatching(/^WRONG_VERSION: .*quorate 0\.[1-5]\.0/);

describe.each<[Release, string, MeshOptions]>([
  ['d54ad5b0', 'TCP', {}],
  ['d54ad5b0', 'TCP with a key', { networkKey }],
  ['bfe389bf', 'TCP', {}],
  ['ca58568b', 'TCP', {}],
  ['9a22271f', 'TCP', {}],
  ['da49738e', 'TCP', {}],
  ['d0f56c56', 'TCP', {}],
  ['40d65591', 'TCP with a key', { networkKey }],
  ['bfe389bf', 'WebSockets with a key', { networkKey, listen: [loopback.WebSocket] }],
])("%s over %s is refused, and today's node names the steps", (release, _, options) => {
  it('when it dials', async () => {
    const present = await node(options);
    const refused = eventsOf(present, 'refused');
    await expect(released({ ...options, bootstrap: [addressOf(present)] }, release)).rejects.toMatchObject({
      code: 'WRONG_VERSION',
    });
    await pollUntil(() => refused.length > 0);
    expect(refused[0]).toMatchObject({ reason });
    expect(present.membership.members().map(({ id }) => id)).toEqual([present.id]);
    expect(JSON.stringify(checkRefusals(present.status()))).toMatch(new RegExp(`was refused .*${steps}`, 'i'));
  });

  it('when it is dialled', async () => {
    const old = await released(options, release);
    const refused = eventsOf(old, 'refused');
    await expect(node({ ...options, bootstrap: [addressOf(old)] })).rejects.toMatchObject(refusal);
    await pollUntil(() => refused.length > 0);
    expect(refused[0]).toMatchObject({ reason });
  });
});
