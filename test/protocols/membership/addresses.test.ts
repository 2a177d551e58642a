/** How a node dials a member that has many addresses, in virtual time. */
import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { pause } from '../../../src/base/runtime/clock.ts';
import { connectTimeoutMs, type Network } from '../../../src/p2p/network.ts';
import { refused, unanswered } from '../../../src/p2p/network-errors.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';
import { Dialer } from '../../../src/protocols/membership/dialer.ts';

const peer = createIdentity().id;
const many = (kind: string, length: number): string[] => Array.from({ length }, (_, index) => `${kind} ${index}`);

function dialling(addresses: readonly string[]) {
  const world = new SimulatedWorld({ seed: 1 });
  const asked: string[] = [];
  const network: Partial<Network> = {
    relays: () => [],
    isConnected: () => false,
    async connect(address, { signal }) {
      asked.push(address);
      const [kind] = address.split(' ') as ['dead' | 'closed' | 'slow' | 'open'];
      await pause(world.clock, { dead: connectTimeoutMs, closed: 1, slow: 6_000, open: 1 }[kind], signal);
      if (kind === 'dead') throw unanswered(address, 'no answer');
      if (kind === 'closed') throw refused(address);
      return peer;
    },
  };
  const dialer = new Dialer(network as Network, world.clock, String, () => addresses);
  return async () => {
    const since = world.now;
    const outcome = await world.settled(dialer.dial(peer));
    return { ...outcome, asked: asked.splice(0), ms: world.now - since };
  };
}

it.each(['dead', 'closed'])(
  'the last of 16 addresses is reached behind %s ones, and then comes first',
  async (kind) => {
    const addresses = [...many(kind, 15), 'open'];
    const dial = dialling(addresses);
    const first = await dial();
    expect(first).toMatchObject({ ok: true, asked: addresses });
    expect(first.ms).toBeLessThan(6_500);
    expect(await dial()).toMatchObject({ ok: true, asked: ['open'] });
  },
);

it('a slow peer gets one handshake, at however many addresses it listens', async () => {
  expect(await dialling(many('slow', 4))()).toMatchObject({ ok: true, asked: ['slow 0'] });
});

it('a peer counts as ended only if all its addresses refuse', async () => {
  expect(await dialling(many('closed', 6))()).toMatchObject({ ok: false, refused: true });
  expect(await dialling([...many('closed', 5), 'dead'])()).toMatchObject({ ok: false, refused: false });
});
