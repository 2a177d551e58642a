/**
 * Peers of an earlier release accept smaller messages, fewer streams and no extensions in values, and abort a channel that exceeds their limits.
 * They are known by the version of the protocol that they choose for a channel.
 */
import { maxItems } from '../../base/encoding/payload-reader.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { AgentId } from '../../base/value.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import { isUnspoken } from '../../p2p/network-errors.ts';
import {
  bulkProtocol,
  callProtocol,
  earlierBulkProtocol,
  earlierCallProtocol,
  earlierStreamProtocol,
  extendedFrames,
  streamProtocol,
} from './frames.ts';
import { type MessagingLimits, maxHeaderBytes, maxStreamChannels } from './limits.ts';

const earlierVersions: Readonly<Record<string, string>> = {
  [callProtocol]: earlierCallProtocol,
  [bulkProtocol]: earlierBulkProtocol,
  [streamProtocol]: earlierStreamProtocol,
};
const earlierProtocols = Object.values(earlierVersions);

/** Returns a network that opens the earlier version of a protocol with a peer that lacks the present one. */
export function withEarlierVersions(network: Pick<Network, 'open'>): Pick<Network, 'open'> {
  return {
    open(peer, protocol, options) {
      const opened = network.open(peer, protocol, options);
      const earlier = earlierVersions[protocol];
      if (earlier === undefined) return opened;
      return opened.catch((error: unknown) => {
        if (!isUnspoken(error)) throw error;
        return network.open(peer, earlier, options);
      });
    },
  };
}

/** Returns the size limit of a message on a channel of that protocol. */
export function messageLimitOn(protocol: string, { maxMessageBytes, earlierMessageBytes }: MessagingLimits): number {
  const isEarlier = protocol === earlierBulkProtocol || protocol === earlierStreamProtocol;
  return isEarlier ? Math.min(maxMessageBytes, earlierMessageBytes) : maxMessageBytes;
}

/** Returns `PAYLOAD_TOO_LARGE` or `UNSUPPORTED_VALUE` if the peer would abort the channel for this frame. */
export function unfitOn(channel: Channel, frame: Uint8Array, limits: MessagingLimits): QuorateError | undefined {
  if (earlierProtocols.includes(channel.protocol) && extendedFrames.has(frame)) {
    const message = `Node ${channel.peer} runs an earlier release, which cannot read this message: it holds an Error, half a surrogate pair, a field named __proto__, or over ${maxItems} values. Upgrade that node.`;
    return new QuorateError('UNSUPPORTED_VALUE', message, { node: channel.peer });
  }
  const bytes = frame.length;
  const limit = messageLimitOn(channel.protocol, limits);
  if (bytes <= limit + maxHeaderBytes) return undefined;
  const message = `The message has ${bytes} bytes, and node ${channel.peer} runs an earlier release, which accepts ${limit}. Upgrade that node, or send the data in pieces.`;
  return new QuorateError('PAYLOAD_TOO_LARGE', message, { bytes, limit, node: channel.peer });
}

export function earlierStreamLimit(agent: AgentId, node: NodeId): QuorateError {
  const message = `The message to agent ${agent} was refused: its node runs an earlier release, which accepts ${maxStreamChannels} open streams from this one. Upgrade that node, or close some streams first.`;
  return new QuorateError('REJECTED', message, { agent, reason: 'stream-limit', node });
}
