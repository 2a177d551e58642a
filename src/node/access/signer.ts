/** The signing key of this process. Only its public part is stored, so no disk or backup can forge a token. */
import { type CryptoKey, calculateJwkThumbprint, exportJWK, generateKeyPair, type JWTPayload, SignJWT } from 'jose';
import { whenSettled } from '../../base/catching.ts';
import type { Entry, Ledger } from './ledger.ts';

export const algorithm = 'Ed25519';
export const keyPrefix = 'key/';
/** A key is published for this much longer than a token needs, so that few grants write. */
const spareMs = 86_400_000;

interface Key {
  readonly kid: string;
  readonly privateKey: CryptoKey;
}

const signs = (entry: Entry | undefined): entry is Entry => entry !== undefined && entry.isRetired !== true;

export class Signer {
  readonly #ledger: Ledger;
  readonly #node: string;
  #key: Key | undefined;
  #publishing: Promise<void> | undefined;

  constructor(ledger: Ledger, node: string) {
    this.#ledger = ledger;
    this.#node = node;
  }

  async sign(claims: JWTPayload & { readonly exp: number }): Promise<string> {
    const { kid, privateKey } = await this.#keyUntil(claims.exp * 1_000);
    return new SignJWT(claims).setProtectedHeader({ alg: algorithm, kid }).sign(privateKey);
  }

  async #keyUntil(until: number): Promise<Key> {
    for (;;) {
      await whenSettled(this.#publishing);
      const key = this.#key;
      const entry = key && (await this.#ledger.read(keyPrefix + key.kid));
      if (key !== undefined && signs(entry) && entry.until >= until) return key;
      this.#publishing ??= this.#publish(until + spareMs).finally(() => {
        this.#publishing = undefined;
      });
      await this.#publishing;
    }
  }

  async #publish(until: number): Promise<void> {
    const longer = (entry: Entry | undefined): Entry | undefined =>
      signs(entry) ? { ...entry, until: Math.max(entry.until, until) } : undefined;
    if (this.#key !== undefined && (await this.#ledger.update(keyPrefix + this.#key.kid, longer))) return;
    const { publicKey, privateKey } = await generateKeyPair(algorithm);
    const jwk = await exportJWK(publicKey);
    const kid = await calculateJwkThumbprint(jwk);
    await this.#ledger.update(keyPrefix + kid, () => ({ x: jwk.x, node: this.#node, until }));
    this.#key = { kid, privateKey };
  }
}
