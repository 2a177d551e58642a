/** How many times a node writes to a peer's socket, and when. */
import { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import { pollUntil } from '../../mesh/poll.ts';

const protocol = '/quorate/test/1';

/** Three channels to one peer, what that peer has heard, and the writes to its socket from now on. */
async function connected() {
  const heard: number[] = [];
  const start = async (): Promise<Libp2pNetwork> => {
    const settings = { meshName: 'mesh', version: '0.0.0', epoch: 1, onError: () => undefined };
    const network = new Libp2pNetwork({ ...settings, identity: createIdentity(), listen: ['/ip4/127.0.0.1/tcp/0'] });
    network.handle(protocol, { maxFrameBytes: 100, maxInboundPerPeer: 3, earlyFrames: 4 }, (channel) =>
      channel.listen({ onFrame: (frame) => heard.push(...frame), onClose: () => undefined }),
    );
    onTestFinished(() => network.stop());
    await network.start();
    return network;
  };
  const [sender, receiver] = [await start(), await start()];
  const address = receiver.addresses()[0] as string;
  await sender.connect(address, { timeoutMs: 60_000 });
  const open = () => sender.open(receiver.self, protocol);
  const channels = [await open(), await open(), await open()] as const;
  const spy = vi.spyOn(Socket.prototype, 'write');
  onTestFinished(() => spy.mockRestore());
  const port = Number(address.split('/')[4]);
  const writes = () => (spy.mock.contexts as Socket[]).filter(({ remotePort }) => remotePort === port).length;
  // Gossip opens its streams meanwhile.
  for (let calmTurns = 0; calmTurns < 20; calmTurns = spy.mock.calls.length === 0 ? calmTurns + 1 : 0) {
    spy.mockClear();
    await nextTurn();
  }
  return { channels, heard, writes };
}

const afterTheTick = () => new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));

it('writes the frames of all streams together, before the event loop goes on', async () => {
  const { channels, heard, writes } = await connected();
  for (const [at, channel] of channels.entries()) {
    channel.send(Uint8Array.of(2 * at));
    await Promise.resolve();
    channel.send(Uint8Array.of(2 * at + 1));
  }
  await afterTheTick();
  expect(writes()).toBe(1);
  await pollUntil(() => heard.length === 6);
  expect([heard, writes()]).toEqual([[0, 1, 2, 3, 4, 5], 1]);
});

it('writes the first frames of a burst at once, and the rest in one more write', async () => {
  const { channels, heard, writes } = await connected();
  const burst = [0, 1, 2, 3, 4, 5, 6, 7, 8];
  const writesAfter = burst.map((byte) => {
    channels[0].send(Uint8Array.of(byte));
    return writes();
  });
  expect(writesAfter).toEqual([0, 0, 0, 1, 1, 1, 1, 1, 1]);
  await pollUntil(() => heard.length === burst.length);
  expect([heard, writes()]).toEqual([burst, 2]);
});

it('writes once in a turn of the event loop, and all that follows in one more write', async () => {
  const { channels, heard, writes } = await connected();
  for (const [at, channel] of channels.entries()) {
    channel.send(Uint8Array.of(at));
    await afterTheTick();
  }
  expect(writes()).toBe(1);
  await pollUntil(() => heard.length === 3);
  expect([heard, writes()]).toEqual([[0, 1, 2], 2]);
});
