/**
 * Stand-in for Ed25519: a signature is a keyed mix of the bytes under a secret of the signer. Only the world
 * knows the secrets and checks with them; an adversary is given its own `sign` and nothing to forge another's
 * with. It is no cryptography, but thirty times as fast as a signature and ten times as a hash.
 */
import { type NodeId, nodeIdFromPublicKey } from '../../../src/base/identity/node-id.ts';
import type { Verify } from './judge.ts';

/** The node id number `index` of every simulation. */
export function nodeNumber(index: number): NodeId {
  return nodeIdFromPublicKey(new Uint8Array(32).fill(index + 1));
}

export class Keys {
  readonly #secrets = new Map<NodeId, number>();

  #secret(id: NodeId): number {
    let secret = this.#secrets.get(id);
    if (secret === undefined) {
      secret = new DataView(mix(0x5eed, Buffer.from(id, 'latin1')).buffer).getUint32(0);
      this.#secrets.set(id, secret);
    }
    return secret;
  }

  signer(id: NodeId): (bytes: Uint8Array) => Uint8Array {
    const secret = this.#secret(id);
    return (bytes) => mix(secret, bytes);
  }

  readonly verify: Verify = (signer, bytes, signature) => {
    return Buffer.compare(mix(this.#secret(signer), bytes), signature) === 0;
  };
}

/** 64 bits that depend on every bit of key and bytes (after bryc's cyrb53). */
function mix(key: number, bytes: Uint8Array): Uint8Array {
  let high = 0xdeadbeef ^ key;
  let low = 0x41c6ce57 ^ key;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    high = Math.imul(high ^ byte, 2654435761);
    low = Math.imul(low ^ byte, 1597334677);
  }
  high = Math.imul(high ^ (high >>> 16), 2246822507) ^ Math.imul(low ^ (low >>> 13), 3266489909);
  low = Math.imul(low ^ (low >>> 16), 2246822507) ^ Math.imul(high ^ (high >>> 13), 3266489909);
  return new Uint8Array(Int32Array.of(high, low).buffer);
}
