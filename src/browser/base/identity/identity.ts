import { ed25519 } from '@noble/curves/ed25519.js';
import { QuorateError } from '../../../base/errors.ts';
import type { Identity } from '../../../base/identity/identity.ts';
import { nodeIdFromPublicKey } from '../../../base/identity/node-id.ts';

export type { Identity };

export function createIdentity(seed: Uint8Array = ed25519.utils.randomSecretKey()): Identity {
  if (seed.length !== 32)
    throw new QuorateError('KEY_INVALID', `An Ed25519 seed has 32 bytes; this one has ${seed.length}.`);
  const publicKey = ed25519.getPublicKey(seed);
  return { id: nodeIdFromPublicKey(publicKey), publicKey, seed, sign: (bytes) => ed25519.sign(bytes, seed) };
}
