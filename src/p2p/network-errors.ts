/** The errors of a `Network`, shared by the real and the simulated implementation. */
import { QuorateError } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';

export function stopped(): QuorateError {
  return new QuorateError('STOPPED', 'This network is not running.');
}

export function startedBefore(): QuorateError {
  return new QuorateError('STOPPED', 'This network has already been started or stopped. Create a new one.');
}

// Dials.

export function unreachable(address: string, why: string, cause?: unknown, data: object = {}): QuorateError {
  const message = `${address} cannot be reached: ${why}.`;
  return new QuorateError('PEER_UNREACHABLE', message, { address, why, ...data }, { cause });
}

/** Returns `PEER_UNREACHABLE` for a host that answered that no process is listening. */
export function refused(address: string, cause?: unknown): QuorateError {
  return unreachable(address, 'no process listens there (connection refused)', cause, { refused: true });
}

/** Returns `PEER_UNREACHABLE` for a dial that got no response. A process may or may not be running at the address. */
export function unanswered(address: string, why: string, cause?: unknown): QuorateError {
  return unreachable(address, why, cause, { unanswered: true });
}

/** Returns `PEER_UNREACHABLE` for a handshake that the other end began, but did not finish in time. It may be busy. */
export function stalled(address: string): QuorateError {
  const why = 'it answered, but did not finish the handshake in time';
  return unreachable(address, why, undefined, { unanswered: true, stalled: true });
}

/** Returns `PEER_UNREACHABLE` for an address of a kind that this network cannot dial. */
export function undialable(address: string): QuorateError {
  return unreachable(address, 'this node cannot dial addresses of that kind', undefined, { undialable: true });
}

/** The `why` of `unreachable` for a peer that does not know the hello. */
export const notQuorate = 'a libp2p node listens there, but not a Quorate node';

export function ownAddress(address: string): QuorateError {
  return new QuorateError('INVALID_ARGUMENT', `${address} is an address of this node itself.`, { address, self: true });
}

export function notConnected(peer: NodeId): QuorateError {
  return new QuorateError('PEER_UNREACHABLE', `${peer} is not connected. Connect to it first.`, { peer });
}

export function connectionLost(peer: NodeId): QuorateError {
  return new QuorateError('PEER_UNREACHABLE', `The connection with ${peer} was lost.`, { peer });
}

// Channels.

interface ChannelName {
  readonly peer: NodeId;
  readonly protocol: string;
}

export function channelEnded({ peer, protocol }: ChannelName, how: string, cause?: unknown): QuorateError {
  const message = `The channel ${protocol} with ${peer} ${how}.`;
  return new QuorateError('PEER_UNREACHABLE', message, { peer, protocol }, { cause });
}

/** Returns the `why` of `unreachable` for a peer that does not know a protocol. */
export const unsupported = (protocol: string): string => `it does not speak ${protocol}`;

/** Returns `PAYLOAD_TOO_LARGE`. `length` is undefined for an inbound frame, of which only the start was read. */
export function frameTooLong(length: number | undefined, maxFrameBytes: number): QuorateError {
  const what = length === undefined ? 'A frame from the peer' : `A frame of ${length} bytes`;
  const message = `${what} is over this channel's limit of ${maxFrameBytes} bytes. Send it in pieces.`;
  return new QuorateError('PAYLOAD_TOO_LARGE', message, { bytes: length, limit: maxFrameBytes });
}

// Broadcasts.

/** Returns the settings of the topic. Throws when the message may not be broadcast on it. */
export function topicFor<Topic extends { readonly maxBytes: number }>(
  topics: ReadonlyMap<string, Topic>,
  topic: string,
  { length }: Uint8Array,
): Topic {
  const settings = topics.get(topic);
  if (settings === undefined) throw new Error(`publish: this node is not subscribed to ${topic}`);
  const { maxBytes } = settings;
  if (length <= maxBytes) return settings;
  const message = `A message of ${length} bytes is over the limit of ${maxBytes} of ${topic}. Send it in pieces.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', message, { topic, bytes: length, limit: maxBytes });
}
