/** What drivers hand to each other. Between the client and the replica of one node, a message stays an object. */
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Decoded, decodeMessage, decodeRequest, encodeMessage } from './encoding.ts';
import type { GroupParameters } from './group.ts';
import { type Message, messageNumbers } from './messages.ts';

type OwnMessage = Extract<Message, { type: 'request' | 'read' | 'reply' | 'readReply' }>;
/** Nobody writes to the bytes inside: callers get copies when a result is decoded. */
export type Packet = Uint8Array | OwnMessage;
export type SendPacket = (to: NodeId, packet: Packet) => void;

const mayStayObject = (message: Message): message is OwnMessage =>
  message.type === 'request' || message.type === 'read' || message.type === 'reply' || message.type === 'readReply';

export const isEncoded = (packet: Packet): packet is Uint8Array => ArrayBuffer.isView(packet);

export const numberOf = (packet: Packet): number =>
  isEncoded(packet) ? (packet[0] ?? 0) : messageNumbers[packet.type];

export const bytesOf = (packet: Packet): Uint8Array => (isEncoded(packet) ? packet : encodeMessage(packet));

export const sizeOf = (packet: Packet): number =>
  (!isEncoded(packet) && packet.type === 'request' ? packet.bytes : bytesOf(packet)).length;

/** Encodes the message at most once. */
export function sendPackets(self: NodeId, to: readonly NodeId[], message: Message, send: SendPacket): void {
  let bytes: Uint8Array | undefined;
  for (const peer of to) {
    if (peer === self && mayStayObject(message)) send(peer, message);
    else {
      bytes ??= encodeMessage(message);
      send(peer, bytes);
    }
  }
}

export function openPacket(packet: Packet, limits: GroupParameters): Decoded | 'too-large' | 'malformed' {
  if (isEncoded(packet)) return decodeMessage(packet, limits);
  if (packet.type !== 'request') return { message: packet, requestBodies: [] };
  // The log and the backups get these bytes, so they must pass the same checks. That makes views, and no copy.
  const decoded = decodeRequest(packet.bytes, limits);
  return decoded === undefined ? 'malformed' : { message: decoded.request, requestBodies: [decoded.body] };
}
