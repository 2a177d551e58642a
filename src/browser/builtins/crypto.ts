/**
 * The subset of `node:crypto` that the sources use.
 * `crypto.subtle` is unsuitable, because it is asynchronous and available only over HTTPS or on localhost.
 */
import { gcm } from '@noble/ciphers/aes.js';
import { ed25519 } from '@noble/curves/ed25519.js';
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { Buffer } from 'buffer/index.js';

type Bytes = string | Uint8Array;
type Encoding = 'buffer' | 'hex' | 'base64' | 'base64url' | undefined;

export interface KeyObject {
  readonly publicKey: Uint8Array;
}

export const randomBytes = (length: number): Buffer => Buffer.from(crypto.getRandomValues(new Uint8Array(length)));

export const hash = (_algorithm: 'sha256', data: Bytes, encoding: Encoding = 'hex') =>
  encoded(sha256(bytesOf(data)), encoding);
export const createHash = (_algorithm: 'sha256') => hasher(sha256.create());
export const createHmac = (_algorithm: 'sha256', key: Uint8Array) => hasher(hmac.create(sha256, key));

function hasher(state: { update(bytes: Uint8Array): unknown; digest(): Uint8Array }) {
  const self = {
    update(data: Bytes) {
      state.update(bytesOf(data));
      return self;
    },
    digest: (encoding?: Encoding) => encoded(state.digest(), encoding),
  };
  return self;
}

const bytesOf = (data: Bytes): Uint8Array => (typeof data === 'string' ? new TextEncoder().encode(data) : data);

function encoded(bytes: Uint8Array, encoding: Encoding): string | Buffer {
  const buffer = Buffer.from(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
  if (encoding === undefined || encoding === 'buffer') return buffer;
  if (encoding !== 'base64url') return buffer.toString(encoding);
  return buffer.toString('base64').replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
}

/** The encoding of an Ed25519 key ends with the 32 bytes of the key itself. */
export const createPublicKey = ({ key }: { readonly key: Uint8Array }): KeyObject => ({ publicKey: key.slice(-32) });

export function verify(
  _algorithm: null,
  bytes: Uint8Array,
  { publicKey }: KeyObject,
  signature: Uint8Array,
  done?: (error: null, isGood: boolean) => void,
): boolean {
  const isGood = signature.length === 64 && ed25519.verify(signature, bytes, publicKey, { zip215: false });
  done?.(null, isGood);
  return isGood;
}

const tagBytes = 16;

export function createCipheriv(_algorithm: 'aes-256-gcm', key: Uint8Array, iv: Uint8Array) {
  const parts: Uint8Array[] = [];
  let sealed: Uint8Array = new Uint8Array(0);
  return {
    update(part: Uint8Array): Uint8Array {
      parts.push(part);
      return new Uint8Array(0);
    },
    final(): Uint8Array {
      sealed = gcm(key, iv).encrypt(Buffer.concat(parts));
      return sealed.subarray(0, -tagBytes);
    },
    getAuthTag: (): Uint8Array => sealed.subarray(-tagBytes),
  };
}

export function createDecipheriv(_algorithm: 'aes-256-gcm', key: Uint8Array, iv: Uint8Array) {
  const parts: Uint8Array[] = [];
  let tag: Uint8Array = new Uint8Array(0);
  return {
    setAuthTag(given: Uint8Array): void {
      tag = given;
    },
    update(part: Uint8Array): Uint8Array {
      parts.push(part);
      return new Uint8Array(0);
    },
    /** Throws if the authentication tag does not match. */
    final: (): Uint8Array => gcm(key, iv).decrypt(Buffer.concat([...parts, tag])),
  };
}
