import { expect, test, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { realRng } from '../../../src/base/runtime/clock.ts';
import type { Network } from '../../../src/p2p/network.ts';
import { ownAddress } from '../../../src/p2p/network-errors.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { Bootstrap } from '../../../src/protocols/membership/bootstrap.ts';
import { ManualClock } from '../registry/harness.ts';

/** A node that reaches only itself at its bootstrap address, until `others` have started. */
function start(address: string) {
  const clock = new ManualClock();
  const seen = { dials: 0, joined: 0, nobody: 0, others: false };
  const connect = async (dialled: string): Promise<string> => {
    seen.dials += 1;
    if (!seen.others) throw ownAddress(dialled);
    return createIdentity().id;
  };
  const network = { connect, isConnected: () => false, peers: () => [] } as unknown as Network;
  const events = {
    joined: () => {
      seen.joined += 1;
    },
    failed: () => undefined,
    nobody: () => {
      seen.nobody += 1;
    },
  };
  const bootstrap = new Bootstrap(
    [address],
    [],
    { network, clock, rng: realRng, isMember: () => false, isOptional: false },
    events,
  );
  bootstrap.start();
  return { clock, seen };
}

test('the name of a service that leads only to this node may lead to others later', async () => {
  const { clock, seen } = start('/dns4/quorate/tcp/4700');
  await expect.poll(() => seen.nobody).toBe(1);
  seen.others = true;
  clock.advance(10_000);
  await expect.poll(() => seen.joined).toBe(1);
});

test('an address of this node is not dialled again', async () => {
  const { clock, seen } = start('/ip4/10.0.0.1/tcp/4700');
  await expect.poll(() => seen.nobody).toBe(1);
  clock.advance(60_000);
  expect(seen.dials).toBe(1);
});

test('a failure is forgotten when the peer has connected by itself', async () => {
  const world = new SimulatedWorld({ seed: 1 });
  const error = new QuorateError('WRONG_MESH', 'Another mesh.');
  const connect = vi.fn().mockResolvedValueOnce('peer').mockRejectedValue(error);
  let isConnected = false;
  const network = { connect, isConnected: () => isConnected } as unknown as Network;
  const parts = { network, clock: world.clock, rng: realRng, isMember: () => false, isOptional: false };
  const bootstrap = new Bootstrap(['address'], [], parts, { joined: vi.fn(), failed: vi.fn(), nobody: vi.fn() });
  bootstrap.start();
  await world.run(30_000);
  expect(bootstrap.status()).toMatchObject([{ error }]);
  isConnected = true;
  await world.run(30_000);
  expect(bootstrap.status()).toMatchObject([{ error: undefined }]);
});
