/**
 * Diffie-Hellman between two nodes. Their Ed25519 keys are mapped to X25519, as libsodium and age do. It is safe to use
 * one key for both (Thormarker, "On using the same key pair for Ed25519 and an X25519 based KEM", 2021).
 */
import { createHash, createPrivateKey, createPublicKey, diffieHellman } from 'node:crypto';
import { attempt, codeOf } from '../catching.ts';
import { type NodeId, publicKeyFromNodeId } from './node-id.ts';

const prime = 2n ** 255n - 19n;
/** The headers of X25519 keys in PKCS #8 and in SubjectPublicKeyInfo (RFC 8410). */
const pkcs8Header = Buffer.from('302e020100300506032b656e04220420', 'hex');
const spkiHeader = Buffer.from('302a300506032b656e032100', 'hex');

/** The code depends on the library with which Node.js was built. */
const isRefusal = (error: unknown): boolean => /^ERR_(OSSL|CRYPTO)_/.test(codeOf(error) ?? '');

export function sharedSecret(seed: Uint8Array, other: NodeId): Uint8Array | undefined {
  const point = publicKeyFromNodeId(other);
  if (point === undefined) return undefined;
  const scalar = createHash('sha512').update(seed).digest().subarray(0, 32);
  const privateKey = createPrivateKey({ key: Buffer.concat([pkcs8Header, scalar]), format: 'der', type: 'pkcs8' });
  const publicKey = createPublicKey({
    key: Buffer.concat([spkiHeader, toMontgomery(point)]),
    format: 'der',
    type: 'spki',
  });
  // OpenSSL refuses a point of low order, whose secret anybody could compute.
  return attempt(() => new Uint8Array(diffieHellman({ privateKey, publicKey })), isRefusal);
}

/** Returns u = (1 + y) / (1 - y) of RFC 7748, section 4.1. The point is public, so the time may depend on it. */
function toMontgomery(point: Uint8Array): Uint8Array {
  const y = BigInt.asUintN(255, BigInt(`0x${Buffer.from(point).reverse().toString('hex')}`));
  let u = (1n + y) % prime;
  // By Fermat's little theorem, the inverse is the power prime - 2.
  for (let base = 1n + 2n * prime - y, exponent = prime - 2n; exponent > 0n; exponent >>= 1n) {
    if (exponent & 1n) u = (u * base) % prime;
    base = (base * base) % prime;
  }
  return Buffer.from(u.toString(16).padStart(64, '0'), 'hex').reverse();
}
