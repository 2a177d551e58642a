/**
 * A node id is the libp2p peer id of its Ed25519 key: base58btc of the identity multihash of the protobuf-encoded
 * public key (libp2p peer-ids specification). The key can be recovered from the id, so the author's id is enough to
 * verify a signature.
 */
import type { KeyObject } from 'node:crypto';
import { base58btc } from 'multiformats/bases/base58';

declare const nodeIdBrand: unique symbol;
/** The brand that distinguishes a validated id from a string. Exported because type declarations refer to it. */
export interface NodeIdBrand {
  readonly [nodeIdBrand]: true;
}
/** The id of a node: `12D3KooW…`, derived from its public key. */
export type NodeId = string & NodeIdBrand;

/** Identity multihash, 36 bytes long; protobuf: key type 1 (Ed25519), then 32 bytes of key. */
const prefix = Uint8Array.of(0x00, 0x24, 0x08, 0x01, 0x12, 0x20);
const publicKeyLength = 32;
/** SubjectPublicKeyInfo header of an Ed25519 key (RFC 8410). */
const spkiHeader = Uint8Array.of(0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00);

/** Returns the node id of a raw 32-byte Ed25519 public key. */
export function nodeIdFromPublicKey(publicKey: Uint8Array): NodeId {
  const bytes = new Uint8Array(prefix.length + publicKeyLength);
  bytes.set(prefix);
  bytes.set(publicKey, prefix.length);
  return base58btc.baseEncode(bytes) as NodeId;
}

/**
 * Stands in the place of a node for what is bound to none, such as the lock of a run or the vote of a sleeping agent.
 * Its key is a text, so nobody can sign as this node.
 */
export const noNode: NodeId = nodeIdFromPublicKey(new TextEncoder().encode('No node of Quorate has this key.'));

/** Returns the raw public key in a node id, or undefined if the text is not the id of an Ed25519 key. */
export function publicKeyFromNodeId(id: string): Uint8Array | undefined {
  if (!/^[1-9A-HJ-NP-Za-km-z]{48,56}$/.test(id)) return undefined;
  const bytes = base58btc.baseDecode(id);
  if (bytes.length !== prefix.length + publicKeyLength) return undefined;
  if (!prefix.every((byte, index) => bytes[index] === byte)) return undefined;
  return bytes.subarray(prefix.length);
}

/**
 * Returns the short form of an id, such as `…4kTq9ZcX`. It is long enough to distinguish members, and is accepted
 * wherever a node must be specified. Node names cannot begin with `…`.
 */
export const endOfId = (id: string): string => `…${id.slice(-8)}`;

export interface SignatureClaim {
  readonly signer: NodeId;
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
}

export function isNodeId(id: unknown): id is NodeId {
  return typeof id === 'string' && publicKeyFromNodeId(id) !== undefined;
}

/**
 * Converts a raw public key to a `node:crypto` key. This takes about 25 µs, so callers cache the result.
 *
 * @internal Projects for browsers lack its type.
 */
export function verifyKeyFromPublicKey(publicKey: Uint8Array): KeyObject {
  const der = new Uint8Array(spkiHeader.length + publicKeyLength);
  der.set(spkiHeader);
  der.set(publicKey, spkiHeader.length);
  // Loaded lazily: the command line needs only ids, and starts faster without this module.
  const { createPublicKey } = process.getBuiltinModule('node:crypto');
  return createPublicKey({ key: Buffer.from(der), format: 'der', type: 'spki' });
}
