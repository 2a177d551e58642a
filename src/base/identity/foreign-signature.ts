/** Checks the signature of a party outside the mesh, which may have chosen a weak key. */
import { verify } from 'node:crypto';
import { publicKeyFromNodeId, verifyKeyFromPublicKey } from './node-id.ts';

/** `key` is written like the id of a node. A signature that is text must be hexadecimal. */
export function isSignedBy(
  key: string | undefined,
  text: Uint8Array,
  signature: Uint8Array | string | undefined,
): boolean {
  const publicKey = publicKeyFromNodeId(key ?? '');
  const bytes = signature instanceof Uint8Array ? signature : Buffer.from(signature ?? '', 'hex');
  if (publicKey === undefined || bytes.length !== 64) return false;
  if (hasSmallOrder(publicKey) || hasSmallOrder(bytes.subarray(0, 32))) return false;
  return verify(null, text, verifyKeyFromPublicKey(publicKey), bytes);
}

/**
 * Ed25519 libraries differ on points of order 1, 2, 4 and 8, and validators must not. Anybody could also sign for such a
 * key. The y of these points is ±1, 0, or a root of d·y⁴ + 2y² − 1, with d = −121665/121666.
 */
function hasSmallOrder(point: Uint8Array): boolean {
  const y = point.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n) % 2n ** 255n;
  const product = y * (y ** 2n - 1n) * (121_666n * (2n * y ** 2n - 1n) - 121_665n * y ** 4n);
  return product % (2n ** 255n - 19n) === 0n;
}
