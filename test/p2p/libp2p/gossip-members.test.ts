import { gossipsub, StrictNoSign } from '@libp2p/gossipsub';
import { identify } from '@libp2p/identify';
import { memory } from '@libp2p/memory';
import { noise } from '@libp2p/noise';
import { yamux } from '@libp2p/yamux';
import { createLibp2p } from 'libp2p';
import { expect, it, onTestFinished, vi } from 'vitest';
import { realClock } from '../../../src/base/runtime/clock.ts';
import { Gossip, type GossipComponents } from '../../../src/p2p/libp2p/gossip.ts';
import type { Sessions } from '../../../src/p2p/libp2p/sessions.ts';
import { publishRpc } from '../../adversary/gossip-wire.ts';
import { framed } from '../../adversary/raw-stream.ts';
import { pollUntil } from '../../mesh/poll.ts';

const parts = () => ({ transports: [memory()], connectionEncrypters: [noise()], streamMuxers: [yamux()] });

it('gossips with a stock node only once it is a member, although identify has reported it before', async () => {
  let isMember = false;
  const sessions = { isConnected: () => isMember, of: () => ({ admitted: isMember, peer: 'peer' }) };
  const complain = vi.fn();
  const port = { clock: realClock, reportError: complain, violated: complain, ban: complain, disconnect: complain };
  const gossip = new Gossip({ ...port, sessions: sessions as unknown as Sessions });
  const heard: number[] = [];
  gossip.add('news', {
    maxBytes: 1,
    validate: (data) => {
      heard.push(...data);
      return 'accept';
    },
  });
  const ours = await createLibp2p({
    ...parts(),
    addresses: { listen: ['/memory/gossip-members'] },
    services: { identify: identify(), gossip: (components: GossipComponents) => gossip.create(components) },
  });
  const services = { identify: identify(), pubsub: gossipsub({ globalSignaturePolicy: StrictNoSign }) };
  const stock = await createLibp2p({ ...parts(), services });
  onTestFinished(async () => void (await Promise.all([stock.stop(), ours.stop()])));
  const { pubsub } = stock.services;
  pubsub.subscribe('news');

  let opened = 0;
  ours.use((stream, connection, next) => {
    if (stream.protocol.startsWith('/meshsub/') && stream.direction === 'outbound') opened += 1;
    next(stream, connection);
  });
  const identified = new Promise((resolve) => ours.addEventListener('peer:identify', resolve));
  const connection = await stock.dial(ours.getMultiaddrs());
  await identified;
  const refused = await connection.newStream('/meshsub/1.1.0');
  await pollUntil(() => refused.status === 'reset');
  expect([opened, pubsub.getSubscribers('news')]).toEqual([0, []]);

  isMember = true;
  for (const each of ours.getConnections()) gossip.attach(each);
  await pollUntil(() => pubsub.getSubscribers('news').length === 1);
  (await connection.newStream('/meshsub/1.1.0')).send(framed(publishRpc('news', [Uint8Array.of(7)])));
  await pollUntil(() => heard.length > 0);
  expect([heard, opened, complain.mock.calls]).toEqual([[7], 1, []]);
});
