import { expect, it, vi } from 'vitest';
import { relayedAddress } from '../../../src/base/identity/relayed-address.ts';
import { SimulatedNetwork } from '../../../src/p2p/simulated/network.ts';
import { simulateMesh } from '../../../src/testing.ts';

// The simulated network relays nothing. test/process/documents.test.ts has the exchange.
it('asks a member to relay to a holder that is suspect because it cannot be dialled', async () => {
  await using sim = await simulateMesh({ nodes: 3 });
  const [middle, one, two] = sim.nodes;
  sim.partition([one], [two]);
  await sim.advance(10_000);
  using connect = vi.spyOn(SimulatedNetwork.prototype, 'connect');
  for (const node of [one, two]) await node.documents.open('plan');
  await sim.advance(2_000);
  expect(two.membership.get(one.id)?.state).toBe('suspect');
  expect(connect.mock.calls.map(([address]) => address)).toContain(relayedAddress(middle.id, one.id));
});
