/** Stock js-libp2p nodes, and networks for them to meet. Both end with the test. */
import { quic } from '@chainsafe/libp2p-quic';
import { privateKeyFromRaw } from '@libp2p/crypto/keys';
import { identify } from '@libp2p/identify';
import type { Stream } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { ping } from '@libp2p/ping';
import { preSharedKey } from '@libp2p/pnet';
import { tcp } from '@libp2p/tcp';
import { webSockets } from '@libp2p/websockets';
import { yamux } from '@libp2p/yamux';
import { createLibp2p } from 'libp2p';
import { onTestFinished } from 'vitest';
import { createIdentity, type Identity } from '../../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { Libp2pNetworkOptions } from '../../../src/p2p/libp2p/network-options.ts';
import type { NetworkEvents } from '../../../src/p2p/network.ts';

export const networkKey = '0123456789abcdef'.repeat(4);
export const otherKey = 'f'.repeat(64);
export const loopback = {
  TCP: '/ip4/127.0.0.1/tcp/0',
  WebSocket: '/ip4/127.0.0.1/tcp/0/ws',
  QUIC: '/ip4/127.0.0.1/udp/0/quic-v1',
} as const;
export const overQuic = () => quic({ ipv6: false });

interface Stock {
  readonly key?: string | undefined;
  readonly identity?: Identity;
  readonly listen?: string[];
  readonly services?: object;
}

export async function stockNode({ key, identity = createIdentity(), listen = [], services }: Stock = {}) {
  const psk = new TextEncoder().encode(`/key/swarm/psk/1.0.0/\n/base16/\n${key}`);
  const node = await createLibp2p({
    privateKey: privateKeyFromRaw(Buffer.concat([identity.seed, identity.publicKey])),
    addresses: { listen },
    transports: [tcp(), webSockets(), overQuic()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    ...(key !== undefined && { connectionProtector: preSharedKey({ psk }) }),
    services: { identify: identify({ runOnConnectionOpen: false }), ping: ping(), ...services },
  });
  onTestFinished(() => node.stop());
  return node;
}

/** A network that has the transport for QUIC, and an echo as the application's protocol. */
export async function startNetwork(options: Partial<Libp2pNetworkOptions> = {}) {
  const complaints: unknown[] = [];
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'secret-name',
    version: '9.8.7',
    epoch: 1,
    listen: [loopback.TCP],
    libp2p: { transports: [overQuic()] },
    onError: (error) => complaints.push(error),
    ...options,
  });
  onTestFinished(() => network.stop());
  network.on('refused', (event: NetworkEvents['refused']) => complaints.push(event));
  network.handle('/quorate/test/1', { maxFrameBytes: 100, maxInboundPerPeer: 4 }, () => undefined);
  network.subscribe('topic', 100, () => 'accept');
  await network.start();
  const libp2p = network.libp2p as NonNullable<typeof network.libp2p>;
  await libp2p.handle(echoProtocol, echo);
  return { network, libp2p, complaints, address: network.addresses()[0] as string };
}

export const echoProtocol = '/echo/1.0.0';

export async function echo(stream: Stream): Promise<void> {
  for await (const data of stream) stream.send(data);
  await stream.close();
}

/** Sends a text, and returns all that comes back. */
export async function say(stream: Stream, text: string): Promise<string> {
  const answer = Array.fromAsync(stream, (data) => data.subarray());
  stream.send(new TextEncoder().encode(text));
  await stream.close();
  return Buffer.concat(await answer).toString();
}
