import { expect, test, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { OutboundChannel } from '../../../src/p2p/channels/outbound-channel.ts';
import { PeerChannels, type PeerChannelsOptions } from '../../../src/p2p/channels/peer-channels.ts';
import type { Channel } from '../../../src/p2p/network.ts';
import { SimulatedWorld } from '../../../src/p2p/simulated/world.ts';

interface Side {
  readonly self: NodeId;
  readonly channels: PeerChannels;
  readonly heard: number[];
  readonly gone: NodeId[];
}

/** Two connected nodes with channels for frames of one byte. */
async function pair(options: Partial<PeerChannelsOptions> = {}): Promise<{
  readonly world: SimulatedWorld;
  readonly sides: readonly [Side, Side];
  readonly cut: () => Promise<void>;
}> {
  const world = new SimulatedWorld({ seed: 5 });
  const made = [1, 2].map((seed) => {
    const network = world.network(createIdentity(), { onError: () => undefined, rng: seededRng(seed) });
    const heard: number[] = [];
    const gone: NodeId[] = [];
    const channels = new PeerChannels({
      network,
      clock: network.clock,
      protocol: '/test/1',
      maxFrameBytes: 10,
      shared: true,
      allowance: { perSecond: 10, burst: 20 },
      maxQueuedBytes: 3,
      drops: 'oldest',
      onFrame: (_peer, frame) => heard.push(frame[0] as number),
      onClosed: (peer) => gone.push(peer),
      ...options,
    });
    return { network, side: { self: network.self, channels, heard, gone } };
  });
  const [one, two] = made as [(typeof made)[0], (typeof made)[0]];
  for (const { network } of made) await network.start();
  await world.settled(one.network.connect(two.network.addresses()[0] as string, { timeoutMs: 1_000 }));
  return { world, sides: [one.side, two.side], cut: () => one.network.disconnect(two.side.self) };
}

test.each([
  ['oldest', [3, 4, 5]],
  ['new', [1, 2, 3]],
] as const)(
  'while a channel is being opened a few frames wait; of more the %s ones give way',
  async (drops, arrived) => {
    const { world, sides } = await pair({ drops });
    const [one, two] = sides;
    const sent = [1, 2, 3, 4, 5].map((value) => one.channels.send(two.self, Uint8Array.of(value)));
    expect(sent.filter(Boolean).length).toBe(drops === 'new' ? 3 : 5);
    await world.run(100);
    expect(two.heard).toEqual(arrived);
    two.channels.send(one.self, Uint8Array.of(9));
    await world.run(100);
    expect(one.heard).toEqual([9]);
  },
);

test('bulk has a channel of its own, and a channel whose relay is no longer needed is replaced', async () => {
  const channels: Channel[] = [];
  const { world, sides } = await pair({
    shared: false,
    isBulk: ({ length }) => length > 1,
    onFrame: (_peer, _frame, channel) => channels.push(channel as Channel),
  });
  const [one, two] = sides;
  const send = async (length: number): Promise<number> => {
    one.channels.send(two.self, new Uint8Array(length));
    await world.run(100);
    return channels.indexOf(channels.at(-1) as Channel);
  };
  expect([await send(1), await send(2), await send(1), await send(2)]).toEqual([0, 1, 0, 1]);
  using isSuperseded = vi.spyOn(OutboundChannel.prototype, 'isSuperseded', 'get');
  isSuperseded.mockReturnValueOnce(true);
  expect([await send(1), await send(1), channels[0]?.closed]).toEqual([4, 4, true]);
});

test('a peer that sends too much loses what is beyond, and is counted', async () => {
  const { world, sides } = await pair({ maxQueuedBytes: 100 });
  const [one, two] = sides;
  for (let value = 0; value < 50; value++) one.channels.send(two.self, Uint8Array.of(value));
  await world.run(100);
  expect(two.channels.counters).toMatchObject({ received: 50, overRate: 50 - two.heard.length });
  expect(two.heard.length).toBeLessThan(25);
});

test('a lost connection is told, and nothing is sent to a peer that is not connected', async () => {
  const { world, sides, cut } = await pair();
  const [one, two] = sides;
  one.channels.send(two.self, Uint8Array.of(1));
  await world.run(100);
  await world.settled(cut());
  await world.run(100);
  expect(new Set(one.gone)).toEqual(new Set([two.self]));
  expect(one.channels.send(two.self, Uint8Array.of(2))).toBe(false);
});

test('channels that are not shared carry frames one way, and each end of one is told', async () => {
  const left: NodeId[] = [];
  const { world, sides, cut } = await pair({ shared: false, onGone: (peer) => left.push(peer) });
  const [one, two] = sides;
  one.channels.send(two.self, Uint8Array.of(1));
  one.channels.send(one.self, Uint8Array.of(2));
  await world.run(100);
  two.channels.send(one.self, Uint8Array.of(3));
  await world.run(100);
  expect([one.heard, two.heard]).toEqual([[2, 3], [1]]);
  await world.settled(cut());
  await world.run(100);
  expect([one.gone, two.gone, left.length]).toEqual([[two.self], [one.self], 2]);
});

test('after a stop nothing is sent, taken or told, also on a channel that was being opened', async () => {
  const { world, sides } = await pair();
  const [one, two] = sides;
  expect(one.channels.send(two.self, Uint8Array.of(1))).toBe(true);
  one.channels.stop();
  expect(one.channels.send(two.self, Uint8Array.of(2))).toBe(false);
  await world.run(100);
  two.channels.send(one.self, Uint8Array.of(3));
  await world.run(100);
  expect([one.heard, two.heard, one.gone]).toEqual([[], [], []]);
});
