/** Streams over real libp2p connections: every frame arrives whole and in order. */
import { afterEach, beforeAll, describe, it } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../src/p2p/libp2p/network.ts';

const networks: Libp2pNetwork[] = [];
const timeoutMs = 120_000;

afterEach(async () => {
  await Promise.all(networks.splice(0).map((network) => network.stop()));
});

describe('streams', () => {
  const echo = '/test/echo/1';
  let bytes: Uint8Array;
  beforeAll(() => {
    bytes = crypto.getRandomValues(new Uint8Array(65_536));
  });

  it('carry frames of all sizes whole and in order, although both sides pause', async () => {
    const limits = { maxFrameBytes: 1_048_576, maxInboundPerPeer: 8 };
    const [client, server] = [0, 1].map(() => {
      const network = new Libp2pNetwork({
        identity: createIdentity(),
        meshName: 'streams',
        version: '0.0.0',
        epoch: 1,
        listen: ['/ip4/127.0.0.1/tcp/0'],
        onError: (error) => {
          throw error;
        },
      });
      networks.push(network);
      network.handle(echo, limits, (channel) => {
        let n = 0;
        channel.listen({
          onFrame: (frame) => {
            channel.send(new Uint8Array(frame));
            n += 1;
            if (n % 50 !== 0) return;
            channel.pause();
            setImmediate(() => channel.resume());
          },
          onClose: () => undefined,
        });
      });
      return network;
    }) as [Libp2pNetwork, Libp2pNetwork];
    await Promise.all([client.start(), server.start()]);
    await client.connect(server.addresses()[0] as string, { timeoutMs });
    const sizes = [1, 60, 300, 8_191, 8_193, 16_384, 16_385, 70_000, 300_000];
    const runs = Array.from({ length: 4 }, async (_, run) => {
      const channel = await client.open(server.self, echo);
      const expected: number[] = [];
      let next = 0;
      const all = Promise.withResolvers<void>();
      channel.listen({
        onFrame: (frame) => {
          const size = expected[next] as number;
          const start = next % 251;
          if (frame.length !== size) all.reject(new Error(`frame ${next} has ${frame.length} bytes, not ${size}`));
          const wanted = bytes.subarray(start, start + Math.min(size, 60_000));
          if (Buffer.compare(frame.subarray(0, wanted.length), wanted) !== 0) all.reject(new Error(`frame ${next}`));
          next += 1;
          if (next === 400) all.resolve();
        },
        onClose: (error) => all.reject(error ?? new Error('closed')),
      });
      for (let n = 0; n < 400; n++) {
        const size = sizes[(n * (run + 1)) % (n % 7 === 0 ? sizes.length : 5)] as number;
        expected.push(size);
        const frame = new Uint8Array(size);
        const start = n % 251;
        frame.set(bytes.subarray(start, start + Math.min(size, 60_000)));
        if (!channel.send(frame)) await channel.drained();
        if (n % 3 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      await all.promise;
    });
    await Promise.all(runs);
  });
});
