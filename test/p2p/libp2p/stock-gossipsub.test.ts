/** The faults of gossipsub that gossip.ts works around. Each test says what to delete when it fails. */
import { type GossipsubOpts, gossipsub, StrictNoSign, TopicValidatorResult } from '@libp2p/gossipsub';
import { identify } from '@libp2p/identify';
import type { Stream } from '@libp2p/interface';
import { noise } from '@libp2p/noise';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { createLibp2p } from 'libp2p';
import { expect, it, onTestFinished, vi } from 'vitest';
import { pollUntil } from '../../mesh/poll.ts';

async function stockNode(options: Partial<GossipsubOpts> = {}) {
  const settings = {
    globalSignaturePolicy: StrictNoSign,
    heartbeatInterval: 10,
    allowPublishToZeroTopicPeers: true,
  } as const;
  const node = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { identify: identify(), pubsub: gossipsub({ ...settings, ...options }) },
  });
  onTestFinished(() => node.stop());
  const { pubsub } = node.services;
  pubsub.subscribe('news');
  const heartbeats = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n++) {
      await new Promise((resolve) => pubsub.addEventListener('gossipsub:heartbeat', resolve, { once: true }));
    }
  };
  return { node, pubsub, heartbeats };
}

async function connected(options?: Partial<GossipsubOpts>) {
  const [from, to] = [await stockNode(options), await stockNode(options)];
  const connection = await from.node.dial(to.node.getMultiaddrs());
  await pollUntil(() => [from, to].every(({ pubsub }) => pubsub.getSubscribers('news').length === 1));
  const outbound = (): Stream | undefined =>
    connection.streams.find(({ direction, protocol }) => direction === 'outbound' && protocol.startsWith('/meshsub/'));
  return { from, to, connection, outbound };
}

// Then delete gossip-packets.ts.
it('queues whatever a peer sends, even while it handles none of it', async () => {
  const { from, to, outbound } = await connected({ awaitRpcHandler: true, awaitRpcMessageHandler: true });
  const verdict = Promise.withResolvers<TopicValidatorResult>();
  const validate = vi.fn(() => verdict.promise);
  to.pubsub.topicValidators.set('news', validate);
  for (let n = 0; n < 20; n++) await from.pubsub.publish('news', new Uint8Array(1_000_000).fill(n));
  // That is more than the largest window of Yamux.
  await expect.poll(() => outbound()?.writeBufferLength, { timeout: 60_000 }).toBe(0);
  expect(validate).toHaveBeenCalledTimes(1);
  verdict.resolve(TopicValidatorResult.Ignore);
});

// Then delete the part of the sweep that attaches peers again.
it('never opens a broken stream again', async () => {
  const { from, connection, outbound } = await connected();
  outbound()?.abort(new Error('The buffer is full.'));
  await from.heartbeats(30);
  const { recipients } = await from.pubsub.publish('news', Uint8Array.of(1));
  expect([connection.status, outbound(), recipients]).toEqual(['open', undefined, []]);
});

// Then delete `#watchClock` and `#replace`.
it('forgets no message after the wall clock was set back', async () => {
  const { pubsub, heartbeats } = await stockNode({ seenTTL: 1 });
  const publishTwice = async (byte: number, between: () => void): Promise<unknown> => {
    await pubsub.publish('news', Uint8Array.of(byte));
    between();
    await heartbeats(5);
    return pubsub.publish('news', Uint8Array.of(byte));
  };
  await publishTwice(1, () => undefined);
  const machineTime = Date.now;
  onTestFinished(() => void vi.restoreAllMocks());
  const setBack = () => vi.spyOn(Date, 'now').mockImplementation(() => machineTime() - 3_600_000);
  await expect(publishTwice(2, setBack)).rejects.toThrow('PublishError.Duplicate');
});
