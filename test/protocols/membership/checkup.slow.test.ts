/** What neighbours say of a node: how its clock goes, and whether they can connect to it. */
import { expect, it } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { realClock } from '../../../src/base/runtime/clock.ts';
import type { ChannelReceiver } from '../../../src/p2p/network.ts';
import { askForCheckups } from '../../../src/protocols/membership/checkup.ts';
import { simulateMesh } from '../../../src/testing.ts';

it('tells the difference of the clocks, and which addresses work', async () => {
  await using mesh = await simulateMesh({ nodes: 5, latency: 10, seed: 2 });
  const [node] = mesh.nodes;
  const checkups = await node.membership.checkups();
  expect(checkups).toHaveLength(3);
  for (const { node: neighbour, clockAheadMs, addresses } of checkups) {
    expect(node.membership.get(neighbour)?.state).toBe('alive');
    expect(Math.abs(clockAheadMs)).toBeLessThanOrEqual(10);
    const [address] = node.status().addresses;
    expect(addresses).toEqual([{ address, problem: undefined }]);
  }
});

it('leaves out neighbours that do not answer', async () => {
  await using mesh = await simulateMesh({ nodes: 3, seed: 2 });
  const [node, silent, other] = mesh.nodes;
  mesh.pause(silent);
  expect(await node.membership.checkups()).toMatchObject([{ node: other.id }]);
});

it('is done ten times at once, and not more', async () => {
  await using mesh = await simulateMesh({ nodes: 2, seed: 2 });
  const [node] = mesh.nodes;
  for (let time = 0; time < 10; time++) expect(await node.membership.checkups()).toHaveLength(1);
  expect(await node.membership.checkups()).toEqual([]);
});

it.each([[['noon']], [[1, 'open']]])('leaves out a neighbour that answers %j, without throwing', async (answers) => {
  const listening = Promise.withResolvers<ChannelReceiver>();
  const channel = {
    listen: listening.resolve,
    abort: (error: Error) => void listening.promise.then((receiver) => receiver.onClose(error)),
  };
  const network = { peers: () => ['peer'], open: async () => channel } as never;
  const checkups = askForCheckups({ network, clock: realClock });
  for (const answer of answers) (await listening.promise).onFrame(encodeValue(answer));
  expect(await checkups).toEqual([]);
});
