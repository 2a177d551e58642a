/**
 * Authenticated encryption with AES-256-GCM.
 *
 *     salt (16) | nonce (12) | ciphertext | tag (16)
 *
 * Random nonces are safe for only 2^32 messages under one key. So a message is sealed with a subkey, which HKDF derives
 * from the key and a random salt, and each `Cipher` draws a new salt long before that.
 */
import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject, randomBytes } from 'node:crypto';
import { attempt } from '../../base/catching.ts';
import type { Sealing } from '../../base/encoding/sealing.ts';

export const keyBytes = 32;
const [saltBytes, nonceBytes, tagBytes] = [16, 12, 16];
/** What sealing adds to the length. */
export const sealBytes: number = saltBytes + nonceBytes + tagBytes;

/** A message counts as at least `leastCost` bytes, so a subkey seals at most 2^24 of them. */
const bytesPerSubkey = 2 ** 36;
const leastCost = 2 ** 12;
const cachedSubkeys = 1_024;
const noncesAtOnce = 256;

export class Cipher implements Sealing {
  readonly #key: KeyObject;
  readonly #subkeys = new Map<string, KeyObject>();
  #sealing: { readonly salt: Buffer; readonly key: KeyObject; left: number } | undefined;
  #nonces = Buffer.alloc(0);

  constructor(key: Uint8Array) {
    this.#key = createSecretKey(key);
  }

  /** `context` names the place of the bytes. It is not stored, and they open only with the same one. */
  seal(bytes: Uint8Array, context: string): Uint8Array {
    if (this.#sealing === undefined || this.#sealing.left <= 0) {
      const salt = randomBytes(saltBytes);
      this.#sealing = { salt, key: this.#subkey(salt), left: bytesPerSubkey };
    }
    this.#sealing.left -= Math.max(bytes.length, leastCost);
    if (this.#nonces.length === 0) this.#nonces = randomBytes(nonceBytes * noncesAtOnce);
    const nonce = this.#nonces.subarray(0, nonceBytes);
    this.#nonces = this.#nonces.subarray(nonceBytes);
    const gcm = createCipheriv('aes-256-gcm', this.#sealing.key, nonce).setAAD(Buffer.from(context));
    return plain(Buffer.concat([this.#sealing.salt, nonce, gcm.update(bytes), gcm.final(), gcm.getAuthTag()]));
  }

  /** Returns undefined if the bytes have changed, or were sealed with another key or context. */
  open(sealed: Uint8Array, context: string): Uint8Array | undefined {
    if (sealed.length < sealBytes) return undefined;
    const key = this.#subkey(Buffer.from(sealed.buffer, sealed.byteOffset, saltBytes));
    const gcm = createDecipheriv('aes-256-gcm', key, sealed.subarray(saltBytes, saltBytes + nonceBytes));
    gcm.setAAD(Buffer.from(context)).setAuthTag(sealed.subarray(-tagBytes));
    const bytes = gcm.update(sealed.subarray(saltBytes + nonceBytes, -tagBytes));
    return attempt(() => gcm.final(), isWrongTag) && plain(bytes);
  }

  #subkey(salt: Buffer): KeyObject {
    const id = salt.toString('latin1');
    let key = this.#subkeys.get(id);
    if (key === undefined) {
      if (this.#subkeys.size >= cachedSubkeys) this.#subkeys.clear();
      key = createSecretKey(new Uint8Array(hkdfSync('sha256', this.#key, salt, 'quorate seal 1', keyBytes)));
      this.#subkeys.set(id, key);
    }
    return key;
  }
}

/** This error has no code. */
const isWrongTag = (error: unknown): boolean => /authenticat/i.test(String(error));

/** A Buffer's `slice` does not copy, which readers of a Uint8Array rely on. */
const plain = (bytes: Buffer): Uint8Array => new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
