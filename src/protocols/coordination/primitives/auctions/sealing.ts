/**
 * A sealed bid has two parts. The commitment hides the amount and binds the bidder. The opening (amount and nonce)
 * reveals it, and is encrypted for the bidder's own node.
 *
 * The commitment is the SHA-256 hash of a domain tag, the auction, the bidder, the amount and 32 random bytes. The
 * encrypted opening is stored with it. Only the node can derive the key, by signing a message that it signs for no
 * other purpose (Ed25519 signatures are deterministic, RFC 8032). The log therefore preserves the secret across a
 * restart.
 *
 * An agent whose kind names its hosts may outlive its node. So each host gets a copy, under a key that comes from the
 * secret which it shares with the bidding node.
 */
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto';
import { sameBytes, Writer } from '../../../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Rng } from '../../../../base/runtime/clock.ts';
import { sealedBytes } from './commands.ts';

const text = new TextEncoder();
const commitDomain = text.encode('quorate/auction/commit/1');
const keyDomain = text.encode('quorate/auction/key/1');

/** The auction and bidder that a commitment is bound to. */
export interface BidBinding {
  readonly id: string;
  readonly opening: number;
  readonly agent: string;
  readonly node: NodeId;
}

export interface Opening {
  readonly amount: number;
  /** 32 random bytes. */
  readonly nonce: Uint8Array;
}

/** Derives a secret from a message. */
export type Sign = (bytes: Uint8Array) => Uint8Array;

/** Takes the place of a node's signature for a copy, so that both holders of `secret` derive the same key. */
export const sharedBy =
  (secret: Uint8Array): Sign =>
  (bytes) =>
    createHmac('sha256', secret).update(bytes).digest();

const bindingBytes = (domain: Uint8Array, { id, opening, agent, node }: BidBinding): Writer =>
  new Writer().bytes(domain).bytes(text.encode(id)).uint(opening).bytes(text.encode(agent)).bytes(text.encode(node));

export function commitmentOf(binding: BidBinding, { amount, nonce }: Opening): Uint8Array {
  const bytes = bindingBytes(commitDomain, binding).uint(amount).bytes(nonce).finish();
  return new Uint8Array(createHash('sha256').update(bytes).digest());
}

/** Encrypts an opening for the node that owns `sign`. The length is constant, so it does not leak the amount. */
export function sealBid(sign: Sign, rng: Rng, binding: BidBinding, opening: Opening): Uint8Array {
  const iv = rng.bytes(12);
  const cipher = createCipheriv('aes-256-gcm', keyOf(sign, binding), iv);
  const plain = Buffer.alloc(8);
  plain.writeBigUInt64BE(BigInt(opening.amount));
  const parts = [iv, cipher.update(plain), cipher.update(opening.nonce), cipher.final(), cipher.getAuthTag()];
  return new Uint8Array(Buffer.concat(parts));
}

/** Decrypts an opening. Returns undefined unless this node sealed it for this binding and it matches the commitment. */
export function unsealBid(
  sign: Sign,
  binding: BidBinding,
  sealed: Uint8Array,
  commitment: Uint8Array,
): Opening | undefined {
  if (sealed.length !== sealedBytes) return undefined;
  const decipher = createDecipheriv('aes-256-gcm', keyOf(sign, binding), sealed.subarray(0, 12));
  decipher.setAuthTag(sealed.subarray(-16));
  const plain = Buffer.from(decipher.update(sealed.subarray(12, -16)));
  // biome-ignore lint/plugin/no-swallowed-errors: a failed authentication is an error without a code.
  try {
    decipher.final();
  } catch {
    return undefined; // Authentication failed: it was sealed with another key, or for another auction.
  }
  const amount = Number(plain.readBigUInt64BE());
  const opening = { amount, nonce: new Uint8Array(plain.subarray(8)) };
  if (!Number.isSafeInteger(amount)) return undefined;
  return sameBytes(commitmentOf(binding, opening), commitment) ? opening : undefined;
}

function keyOf(sign: Sign, binding: BidBinding): Buffer {
  return createHash('sha256')
    .update(keyDomain)
    .update(sign(bindingBytes(keyDomain, binding).finish()))
    .digest();
}
