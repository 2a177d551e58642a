/** The signing key of this process for one home. Only its public part is stored, so no disk or backup can forge a token. */
import { type CryptoKey, calculateJwkThumbprint, exportJWK, generateKeyPair, type JWTPayload, SignJWT } from 'jose';
import { whenSettled } from '../../base/catching.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { isSigned } from '../../protocols/store/certificates/verify.ts';
import { type Entry, keyPrefix } from './ledger/entries.ts';
import type { Ledger } from './ledger/ledger.ts';

export const algorithm = 'Ed25519';
/** A key is published for this much longer than a token needs, so that few grants write. */
const spareMs = 86_400_000;

interface Key {
  readonly kid: string;
  readonly privateKey: CryptoKey;
}

async function newKey(): Promise<Key & { readonly x: string }> {
  const { publicKey, privateKey } = await generateKeyPair(algorithm);
  const jwk = await exportJWK(publicKey);
  return { x: `${jwk.x}`, kid: await calculateJwkThumbprint(jwk), privateKey };
}

const signs = (entry: Entry | undefined): entry is Entry => entry !== undefined && entry.isRetired !== true;

export interface SignerParts {
  readonly self: string;
  readonly mesh: string;
  /** Signs with the key of this node. */
  readonly signAsNode: (bytes: Uint8Array) => Uint8Array;
}

const ownership = (mesh: string, x: string): Uint8Array =>
  new TextEncoder().encode(`quorate/access/key/1\n${x}\n${mesh}`);

/** Returns the node that has made a key, if its entry proves that. */
export function makerOf({ x, node, proof }: Entry, mesh: string): NodeId | undefined {
  if (x === undefined || !isNodeId(node) || proof === undefined) return undefined;
  return isSigned({ signer: node, bytes: ownership(mesh, x), signature: proof }) ? node : undefined;
}

export class Signer {
  readonly #parts: SignerParts;
  #key: Key | undefined;
  #publishing: Promise<void> | undefined;

  constructor(parts: SignerParts) {
    this.#parts = parts;
  }

  /** Publishes the key in `ledger`, which is the home's or a replica of that. */
  async sign(ledger: Ledger, claims: JWTPayload & { readonly exp: number }): Promise<string> {
    const { kid, privateKey } = await this.#keyUntil(ledger, claims.exp * 1_000);
    return new SignJWT(claims).setProtectedHeader({ alg: algorithm, kid }).sign(privateKey);
  }

  async #keyUntil(ledger: Ledger, until: number): Promise<Key> {
    for (;;) {
      await whenSettled(this.#publishing);
      const key = this.#key;
      const entry = key && (await ledger.read(keyPrefix + key.kid));
      if (key !== undefined && signs(entry) && entry.until >= until) return key;
      this.#publishing ??= this.#publish(ledger, until + spareMs).finally(() => {
        this.#publishing = undefined;
      });
      await this.#publishing;
    }
  }

  async #publish(ledger: Ledger, until: number): Promise<void> {
    const longer = (entry: Entry | undefined): Entry | undefined =>
      signs(entry) ? { ...entry, until: Math.max(entry.until, until) } : undefined;
    if (this.#key !== undefined && (await ledger.update(keyPrefix + this.#key.kid, longer))) return;
    const { self: node, mesh, signAsNode } = this.#parts;
    const { x, kid, privateKey } = await newKey();
    const proof = new Uint8Array(signAsNode(ownership(mesh, x)));
    await ledger.update(keyPrefix + kid, () => ({ x, node, proof, until }));
    this.#key = { kid, privateKey };
  }
}
