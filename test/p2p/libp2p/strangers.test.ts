/** A libp2p node that is not a Quorate node, and one that does not wait for its the handshake. */
import { connect } from 'node:net';
import { gossipsub } from '@libp2p/gossipsub';
import { identify } from '@libp2p/identify';
import type { Connection } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { tls } from '@libp2p/tls';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { describe, expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { encodeHelloFrame, helloProtocol } from '../../../src/p2p/handshake/hello.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { NetworkEvents } from '../../../src/p2p/network.ts';
import { pollUntil } from '../../mesh/poll.ts';

const secret = '/test/secret/1';
/** A node, and a stranger beside it. Each test has its own: most of them wait until the node has lost its patience, and do so at the same time. */
async function meet(listen: string[] = [], options: { readonly allow?: NodeId[] } = {}) {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'mesh',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    onError: () => undefined,
    ...options,
  });
  const seen = { opened: 0, received: 0 };
  const refused: NetworkEvents['refused'][] = [];
  network.on('refused', (event) => refused.push(event));
  network.handle(secret, { maxFrameBytes: 100, maxInboundPerPeer: 4 }, () => {
    seen.opened += 1;
  });
  network.subscribe('topic', 100, () => {
    seen.received += 1;
    return 'accept';
  });
  await network.start();
  const stranger = await createLibp2p({
    addresses: { listen },
    transports: [tcp()],
    connectionEncrypters: [tls()],
    streamMuxers: [yamux()],
    services: {
      identify: identify(),
      gossipsub: gossipsub({ globalSignaturePolicy: 'StrictNoSign', allowPublishToZeroTopicPeers: true }),
    },
  });
  const dial = (): Promise<Connection> => stranger.dial(multiaddr(network.addresses()[0]));
  const stop = async (): Promise<void> => {
    await Promise.all([network.stop(), stranger.stop()]);
  };
  return { network, stranger, seen, refused, dial, [Symbol.asyncDispose]: stop };
}

describe.concurrent('a stranger', () => {
  it('gets no channel and no gossip before it is admitted, and is closed in the end', async ({ expect }) => {
    // A peer that is trusted would be a plain peer (plain peers.test.ts).
    await using met = await meet([], { allow: [createIdentity().id] });
    const { network, seen, dial } = met;
    const connection = await dial();
    let heard = 0;
    for (const protocol of [secret, '/meshsub/1.1.0', '/ipfs/id/1.0.0']) {
      // It may learn that it is refused while it still opens the stream, or right after.
      const stream = await connection.newStream(protocol).catch(() => undefined);
      stream?.addEventListener('message', () => {
        heard += 1;
      });
      if (stream?.status === 'open') stream.send(new Uint8Array(50));
    }
    await pollUntil(() => connection.status !== 'open');
    expect({ ...seen, heard }).toEqual({ opened: 0, received: 0, heard: 0 });
    expect(network.peers()).toEqual([]);
  });

  it('is cut off when it says garbage instead of a hello', async ({ expect }) => {
    await using met = await meet();
    const { network, stranger, refused, dial } = met;
    for (const bytes of [Uint8Array.of(3, 1, 2, 3), Uint8Array.of(0xff, 0xff, 0x7f), encodeFrame({ type: 'bye' })]) {
      const connection = await dial();
      const stream = await connection.newStream(helloProtocol);
      stream.send(bytes);
      await pollUntil(() => connection.status !== 'open');
    }
    expect(refused.map((event) => event.peer)).toContain(stranger.peerId.toString() as NodeId);
    expect(network.peers()).toEqual([]);
  });
});

it('a stranger that asks for thousands of encryptions without a name is cut off, and not answered', async () => {
  await using met = await meet();
  const { network } = met;
  const socket = connect(Number(network.addresses()[0]?.split('/')[4]), '127.0.0.1').on('error', () => undefined);
  let answered = 0;
  socket.on('data', (bytes) => {
    answered += bytes.length;
  });
  const over = new Promise((resolve) => socket.once('close', resolve));
  socket.write('\x13/multistream/1.0.0\n');
  await pollUntil(() => answered > 0);
  // Each has one character, the end of its line. Answering 30,000 held a node up for three seconds.
  socket.write('\x01\n'.repeat(30_000));
  await over;
  expect(answered).toBeLessThan(100);
});

it('a node that speaks libp2p but not quorate is told apart from one that is down', async () => {
  await using met = await meet(['/ip4/127.0.0.1/tcp/0']);
  const { network, stranger } = met;
  const address = stranger.getMultiaddrs()[0]?.toString() ?? '';
  const failure = await network.connect(address, { timeoutMs: 10_000 }).catch((error: unknown) => error);
  expect(failure).toMatchObject({ code: 'PEER_UNREACHABLE', message: expect.stringContaining('not a Quorate node') });
});

function encodeFrame(frame: Parameters<typeof encodeHelloFrame>[0]): Uint8Array {
  const body = encodeHelloFrame(frame);
  return Uint8Array.from([body.length, ...body]);
}
