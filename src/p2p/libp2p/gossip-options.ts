/** The gossipsub settings for a mesh of many small nodes, with the reason for each. */
import { hash } from 'node:crypto';
import { type GossipsubOpts, StrictNoSign } from '@libp2p/gossipsub';
import { createTopicScoreParams } from '@libp2p/gossipsub/score';
import { rejectionsTolerated } from '../limits/reputation.ts';

/** Several messages can travel in one packet; gossipsub's default. */
export const maxPacketBytes = 4_194_304;

function messageId(data: Uint8Array): Uint8Array {
  return hash('sha256', data, 'buffer').subarray(0, 20);
}

function messageKey(id: Uint8Array): string {
  return Buffer.from(id.buffer, id.byteOffset, id.byteLength).toString('latin1');
}

export function gossipOptions(topics: readonly string[]): Partial<GossipsubOpts> {
  return {
    // Messages already carry their author's signature. Gossipsub's own signature doubled the cost of a delivery.
    globalSignaturePolicy: StrictNoSign,
    // Identical bytes are the same message, regardless of the sender, and hashing needs no parsing.
    msgIdFn: (message) => messageId(message.data),
    msgIdToStrFn: messageKey,
    fallbackToFloodsub: false,
    // A node sends its own messages to all neighbours: it has only 8 to 12, and the first hop is the slowest.
    floodPublish: true,
    // A message is encoded once, not once for each neighbour.
    batchPublish: true,
    // The first node of a mesh has no other to publish to, which is not an error.
    allowPublishToZeroTopicPeers: true,
    ignoreDuplicatePublishError: true,
    emitSelf: false,
    doPX: false,
    // Tagging writes to the peer store on every graft. Quorate chooses connections itself, without libp2p's pruner.
    tagMeshPeers: false,
    // A node has about 10 links, and half of them carry each message. Each further link adds a duplicate for every
    // node, and duplicates are most of the cost of a delivery. Anti-entropy repairs what all five neighbours lose.
    D: 5,
    Dlo: 4,
    Dhi: 7,
    Dout: 2,
    Dscore: 2,
    // No IHAVE gossip, which lists each message three times. The digests in the detector's probes reveal gaps sooner.
    Dlazy: 0,
    gossipFactor: 0,
    allowedTopics: [...topics],
    // The most that is buffered for a slow peer. Above this its stream is reset, and the sweep opens a new one.
    maxOutboundBufferSize: 8_388_608,
    maxInboundDataLength: maxPacketBytes,
    maxInboundStreams: 2,
    maxOutboundStreams: 2,
    scoreParams: {
      // Many nodes behind one address are normal here. With the default weight, 16 of them would graylist each other.
      IPColocationFactorWeight: 0,
      // Penalties for early grafts and broken promises. They are small because a busy machine breaks some promises.
      behaviourPenaltyWeight: -1,
      behaviourPenaltyThreshold: 6,
      behaviourPenaltyDecay: 0.5,
      decayInterval: 10_000,
      retainScore: 60_000,
      topics: Object.fromEntries(topics.map((topic) => [topic, topicScore])),
    },
  };
}

/** Only invalid messages affect the score. The other terms reward or require traffic, and an idle mesh has none. */
const topicScore = createTopicScoreParams({
  topicWeight: 1,
  timeInMeshWeight: 0,
  firstMessageDeliveriesWeight: 0,
  meshMessageDeliveriesWeight: 0,
  meshFailurePenaltyWeight: 0,
  // This weight times the squared count stays above gossipsub's graylist threshold (-80) until `Reputation` bans.
  invalidMessageDeliveriesWeight: -70 / (rejectionsTolerated + 1) ** 2,
  invalidMessageDeliveriesDecay: 0.9,
});
