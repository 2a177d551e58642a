import { AsyncLocalStorage } from 'node:async_hooks';
import { preSharedKey } from '@libp2p/pnet';
import { tcp } from '@libp2p/tcp';
import { tls } from '@libp2p/tls';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';

const networkKey = '0123456789abcdef'.repeat(4);
const echo = '/test/echo/1';
const networks: Libp2pNetwork[] = [];

afterEach(async () => {
  await Promise.all(networks.splice(0).map((network) => network.stop()));
});

async function start(): Promise<Libp2pNetwork> {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'keyed',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    networkKey,
    onError: (error) => {
      throw error;
    },
  });
  networks.push(network);
  network.handle(echo, { maxFrameBytes: 4_194_304, maxInboundPerPeer: 1 }, (channel) => {
    channel.listen({ onFrame: (frame) => void channel.send(frame), onClose: () => undefined });
  });
  await network.start();
  return network;
}

describe('a network key', () => {
  it('encrypts as libp2p does', async () => {
    const network = await start();
    const psk = new TextEncoder().encode(`/key/swarm/psk/1.0.0/\n/base16/\n${networkKey}`);
    const peer = await createLibp2p({
      transports: [tcp()],
      connectionProtector: preSharedKey({ psk }),
      connectionEncrypters: [tls()],
      streamMuxers: [yamux()],
      connectionMonitor: { enabled: false },
    });
    try {
      const connection = await peer.dial(multiaddr(network.addresses()[0] as string));
      expect(connection.remotePeer.toString()).toBe(network.self);
    } finally {
      await peer.stop();
    }
  });

  it('connects nodes whose clocks are hours apart', async () => {
    const [a, b] = [await start(), await start()];
    const aheadMs = new AsyncLocalStorage<number>();
    const now = Date.now;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + (aheadMs.getStore() ?? 0));
    try {
      const address = b.addresses()[0] as string;
      const met = await aheadMs.run(7_200_000, () => a.connect(address, { timeoutMs: 20_000 }));
      expect(met).toBe(b.self);
    } finally {
      clock.mockRestore();
    }
  });

  it('lets many small frames follow a large one', { tags: ['large'] }, async () => {
    const [a, b] = [await start(), await start()];
    await a.connect(b.addresses()[0] as string, { timeoutMs: 20_000 });
    const channel = await a.open(b.self, echo);
    let arrived = Promise.withResolvers<number>();
    channel.listen({
      onFrame: (frame) => arrived.resolve(frame.length),
      onClose: (error) => arrived.reject(error ?? new Error('closed')),
    });
    for (const size of [4_000_000, ...Array.from({ length: 3_000 }, () => 60)]) {
      arrived = Promise.withResolvers<number>();
      channel.send(new Uint8Array(size));
      expect(await arrived.promise).toBe(size);
    }
  });
});
