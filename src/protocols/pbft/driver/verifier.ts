/**
 * Verifies Ed25519 signatures and caches the valid ones. A request from a client arrives again inside a batch, and a
 * certificate recurs in successive view changes. A verification takes about 90 µs, most of the cost of a message.
 */
import { hash, type KeyObject, verify } from 'node:crypto';
import { promisify } from 'node:util';
import { LRUCache } from 'lru-cache';
import {
  type NodeId,
  publicKeyFromNodeId,
  type SignatureClaim,
  verifyKeyFromPublicKey,
} from '../../../base/identity/node-id.ts';

/** The size of the signature cache: several windows of batches at n = 7. An entry takes about 250 bytes. */
const maxRemembered = 20_000;
/** The size of the cache of own signatures. They come back within a window of batches, and to most clients never. */
const maxOwn = 1_024;
/** The size of the key cache: more than there are validators and busy clients. */
const maxKeys = 1_024;
/** Enough checks to keep the four threads of the pool busy, few enough to stop early at a bad one. */
const inPoolAtOnce = 32;

const verifyInPool = promisify(verify);

export class SignatureVerifier {
  /** The numbers of verifications and of cache hits, for status reports. */
  readonly counters = { verified: 0, remembered: 0 };
  /** Signature → signer and digest of what it signs. */
  readonly #good = new LRUCache<string, string>({ max: maxRemembered });
  readonly #own = new LRUCache<string, string>({ max: maxOwn });
  readonly #keys = new LRUCache<NodeId, KeyObject>({ max: maxKeys });
  readonly #pool: boolean;

  /** With `pool: false`, all work runs on this thread. Simulations need that, because their time is virtual. */
  constructor({ pool = true }: { readonly pool?: boolean } = {}) {
    this.#pool = pool;
  }

  /** Verifies on this thread. Use it for the few signatures of an ordinary message. */
  verify(claim: SignatureClaim): boolean {
    const known = this.#known(claim);
    if (known.good) return true;
    const key = this.#key(claim.signer);
    if (key === undefined) return false;
    this.counters.verified += 1;
    const good = verify(null, claim.bytes, key, claim.signature);
    if (good) this.#good.set(known.signature, known.what);
    return good;
  }

  /** Verifies in the thread pool, so that the hundreds of signatures in a view change do not block the event loop. */
  async verifyAll(claims: readonly SignatureClaim[]): Promise<boolean> {
    if (!this.#pool) return claims.every((claim) => this.verify(claim));
    for (let at = 0; at < claims.length; at += inPoolAtOnce) {
      const results = await Promise.all(claims.slice(at, at + inPoolAtOnce).map((claim) => this.#verifyInPool(claim)));
      if (results.includes(false)) return false;
    }
    return true;
  }

  /** Caches a signature that this node has just made. */
  remember(claim: SignatureClaim): void {
    const { signature, what } = this.#known(claim);
    this.#own.set(signature, what);
  }

  async #verifyInPool(claim: SignatureClaim): Promise<boolean> {
    const known = this.#known(claim);
    if (known.good) return true;
    const key = this.#key(claim.signer);
    if (key === undefined) return false;
    this.counters.verified += 1;
    const good = await verifyInPool(null, claim.bytes, key, claim.signature);
    if (good) this.#good.set(known.signature, known.what);
    return good;
  }

  #known({ signer, bytes, signature }: SignatureClaim): { good: boolean; signature: string; what: string } {
    const key = Buffer.from(signature.buffer, signature.byteOffset, signature.byteLength).toString('latin1');
    const what = signer + hash('sha256', bytes, 'base64');
    const good = (this.#good.get(key) ?? this.#own.get(key)) === what;
    if (good) this.counters.remembered += 1;
    return { good, signature: key, what };
  }

  #key(signer: NodeId): KeyObject | undefined {
    const known = this.#keys.get(signer);
    if (known !== undefined) return known;
    const raw = publicKeyFromNodeId(signer);
    if (raw === undefined) return undefined;
    const key = verifyKeyFromPublicKey(raw);
    this.#keys.set(signer, key);
    return key;
  }
}
