/** Who gets a place when there are none left. */
import { connect, type Socket } from 'node:net';
import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { relayedAddress } from '../../../src/base/identity/relayed-address.ts';
import { type Clock, realClock } from '../../../src/base/runtime/clock.ts';
import { InboundGate, networkOf } from '../../../src/p2p/libp2p/inbound-gate.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { Libp2pNetworkOptions } from '../../../src/p2p/libp2p/network-options.ts';
import { pollUntil } from '../../mesh/poll.ts';

const echo = '/test/echo/1';
const timeoutMs = 120_000;
const started: Libp2pNetwork[] = [];
afterEach(async () => {
  await Promise.all(started.splice(0).map((network) => network.stop()));
});

async function start(options: Partial<Libp2pNetworkOptions> = {}): Promise<Libp2pNetwork> {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'gate',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    onError: () => undefined,
    ...options,
  });
  network.handle(echo, { maxFrameBytes: 100, maxInboundPerPeer: 2 }, (channel) =>
    channel.listen({ onFrame: (frame) => void channel.send(frame), onClose: () => undefined }),
  );
  started.push(network);
  await network.start();
  return network;
}

const addressOf = (network: Libp2pNetwork): string => network.addresses()[0] as string;

it('a peer that is silent makes room for a newcomer; where nobody is, the newcomer goes', async () => {
  let ahead = 0;
  const clock: Clock = { ...realClock, now: () => realClock.now() + ahead };
  const host = await start({ maxConnections: 2, clock });
  const [silent, busy, early, late] = [await start(), await start(), await start(), await start()];
  for (const peer of [silent, busy]) await peer.connect(addressOf(host), { timeoutMs });
  await early.connect(addressOf(host), { timeoutMs }).catch(() => undefined);
  await pollUntil(() => !early.isConnected(host.self) && !host.isConnected(early.self));
  expect(host.peers()).toEqual([silent.self, busy.self]);

  ahead = 60_000;
  const channel = await busy.open(host.self, echo);
  const heard = new Promise<void>((resolve) => channel.listen({ onFrame: () => resolve(), onClose: () => resolve() }));
  channel.send(Uint8Array.of(1));
  await heard;
  await late.connect(addressOf(host), { timeoutMs });
  await pollUntil(() => !silent.isConnected(host.self));
  await pollUntil(() => host.peers().length === 2);
  expect(host.peers()).toEqual([busy.self, late.self]);
});

it('sockets that say nothing after their first words take no place from a newcomer', async () => {
  let ahead = 0;
  const clock: Clock = { ...realClock, now: () => realClock.now() + ahead };
  const host = await start({ clock });
  const port = Number(addressOf(host).split('/')[4]);
  const sockets: Socket[] = [];
  const open = async (count: number): Promise<void> => {
    const opened = Array.from({ length: count }, () => connect(port, '127.0.0.1').on('error', () => undefined));
    sockets.push(...opened);
    for (const socket of opened) socket.write('\x13/multistream/1.0.0\n');
    // The answer shows that the host has taken it in.
    await Promise.all(opened.map((socket) => new Promise((resolve) => socket.once('data', resolve))));
  };
  // More than there are places, as fast as one address may come.
  for (let round = 0; round < 5; round++) {
    await open(150);
    ahead += 3_000;
  }
  const newcomer = await start();
  expect(await newcomer.connect(addressOf(host), { timeoutMs })).toBe(host.self);
  for (const socket of sockets) socket.destroy();
});

it('nodes behind one relay come no faster than those behind one address', () => {
  const gate = new InboundGate({ ...realClock, now: () => 0 });
  const relay = createIdentity().id;
  const enter = (): void => gate.enter(multiaddr(relayedAddress(relay, createIdentity().id)), () => undefined)();
  expect(() => {
    for (let come = 0; come < 1_000; come++) enter();
  }).toThrow('too many');
});

it.each([
  ['/ip4/192.0.2.1/tcp/1', '192.0.2.1'],
  ['/ip6/2001:db8:1:2:3:4:5:6/tcp/1', '2001:db8:1:2'],
  ['/ip6/2001:db8::1/tcp/1', '2001:db8:0:0'],
  ['/ip6/::1/tcp/1', '0:0:0:0'],
  ['/dns4/node.example/tcp/1', 'node.example'],
])('the network of %s is %s', (address, expected) => {
  expect(networkOf(multiaddr(address))).toBe(expected);
});
