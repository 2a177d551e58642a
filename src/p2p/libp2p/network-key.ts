/**
 * The optional pre-shared key of a mesh (libp2p specs, pnet/Private-Networks-PSK-V1-Spec.md), and the detection of
 * a wrong key.
 *
 * `@libp2p/pnet` is not used because its cipher leaks memory with every message, after one message above 640 KB
 * or after 5,000 connections, which any stranger can make. test/p2p/libp2p/stock-faults.test.ts shows it.
 *
 * Pnet only exchanges two nonces and then encrypts. With a different key the other side reads garbage, and fails only
 * with a timeout. But every libp2p connection starts with the multistream-select header, in both directions.
 * So a node that reads anything else can diagnose the mismatch immediately:
 * - It has a key, and the decrypted start is not the header: the peer has a different key.
 * - It has a key, and the raw start is the header: the peer has no key.
 * - It has no key, and the start is 24 bytes other than the header: that is a nonce, so the peer has a key.
 * A listener answers a wrong key with the plain header, so that the dialler has this evidence too. A mark in its nonce
 * says that it does so: others only hang up, like a broken connection. The wire format is standard libp2p.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { ConnectionProtector } from '@libp2p/interface';
import { byteStream } from '@libp2p/utils';
import { xsalsa20 } from '@noble/ciphers/salsa.js';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Cipher, GuardedConnection } from './connection.ts';
import { multistreamHeader, nonceBytes, nonceMark, openingOf } from './opening.ts';
import { checkEncryptionChoice } from './protocol-choice.ts';

/** The cipher works on blocks, and has a number of 32 bits for each. */
const blockBytes = 64;
const maxCipherBytes = blockBytes * (2 ** 32 - 2);
const nothing: Uint8Array = new Uint8Array(0);

/** Throws `INVALID_OPTIONS` for anything but 64 hexadecimal digits. */
export function checkNetworkKey(networkKey: string): void {
  if (/^[0-9a-f]{64}$/i.test(networkKey)) return;
  throw new QuorateError(
    'INVALID_OPTIONS',
    'A network key must have 32 bytes, written as 64 hexadecimal digits. Make one with: quorate keygen --network.',
    { option: 'networkKey', length: networkKey.length },
  );
}

/** Returns the key proof for the hello from one node to another. It is bound to both ids, so it cannot be reused. */
export function keyProof(networkKey: string, from: NodeId, to: NodeId): Uint8Array {
  const hmac = createHmac('sha256', Buffer.from(networkKey, 'hex'));
  return new Uint8Array(hmac.update(`quorate hello\0${from}\0${to}`).digest());
}

/** Returns a libp2p connection protector. If the peer has a different key, it ends the connection. */
export function protectorOf(keys: () => readonly string[]): () => ConnectionProtector {
  return () => ({
    async protect(connection, options) {
      if (!(connection instanceof GuardedConnection)) throw new Error('unreachable: every transport is guarded');
      const nonce = Buffer.concat([randomBytes(nonceBytes - nonceMark.length), nonceMark]);
      const stream = byteStream(connection);
      const [theirs] = await Promise.all([
        stream.read({ ...options, bytes: nonceBytes }),
        stream.write(nonce, options),
      ]);
      stream.unwrap();
      if (connection.status !== 'open') throw new Error('The connection closed after the nonces.');
      const candidates = connection.direction === 'inbound' ? keys() : keys().slice(0, 1);
      connection.useCipher(cipherOf(connection, candidates, nonce, theirs.slice()));
      return connection;
    },
  });
}

type Transform = (data: Uint8Array) => Uint8Array;

/** Of several keys, it takes the one that turns the dialler's first bytes into the header. A listener speaks second. */
function cipherOf(
  connection: GuardedConnection,
  keys: readonly string[],
  ours: Uint8Array,
  theirs: Uint8Array,
): Cipher {
  const stream = (key: string, nonce: Uint8Array): Transform => xSalsa20(connection, Buffer.from(key, 'hex'), nonce);
  const under = (key = keys[0] as string): Cipher => ({
    key: () => key,
    decrypt: checkingStart(connection, stream(key, theirs)),
    encrypt: stream(key, ours),
  });
  if (keys.length === 1) return under();
  let chosen: Cipher | undefined;
  let early = nothing;
  return {
    key: () => chosen?.key(),
    decrypt(data) {
      if (chosen !== undefined) return chosen.decrypt(data);
      early = Buffer.concat([early, data]);
      if (early.length < multistreamHeader.length) return nothing;
      const start = early.subarray(0, multistreamHeader.length);
      chosen = under(keys.find((key) => openingOf(stream(key, theirs)(start)) === 'header'));
      return chosen.decrypt(early);
    },
    encrypt(data) {
      if (chosen === undefined) throw new Error('unreachable: a listener only answers');
      return chosen.encrypt(data);
    },
  };
}

/** Returns a function that encrypts or decrypts a byte stream. Each call continues where the previous one ended. */
function xSalsa20(connection: GuardedConnection, key: Uint8Array, nonce: Uint8Array): Transform {
  let position = 0;
  return (data) => {
    if (position + data.length > maxCipherBytes) {
      connection.abort(new Error('The cipher of this connection is used up. The next connection has a new one.'));
      return nothing;
    }
    const offset = position % blockBytes;
    const blocks = new Uint8Array(offset + data.length);
    blocks.set(data, offset);
    const result = xsalsa20(key, nonce, blocks, undefined, Math.floor(position / blockBytes));
    position += data.length;
    return result.subarray(offset);
  };
}

/** Wraps `decrypt` so that it aborts the connection if the first bytes do not come from a peer with the same key. */
function checkingStart(connection: GuardedConnection, decrypt: Transform): Transform {
  const judge = connection.direction === 'inbound' ? checkEncryptionChoice() : () => true;
  let start = nothing;
  let isChecked = false;
  return (data) => {
    const plain = decrypt(data);
    if (isChecked) return plain;
    start = Buffer.concat([start, plain]).subarray(0, multistreamHeader.length);
    if (openingOf(start) === 'nonce') {
      connection.refuseOpening('nonce');
      return nothing;
    }
    const verdict = judge(plain);
    if (verdict === false) {
      connection.abort(new Error('no encryption asked for'));
      return nothing;
    }
    isChecked = verdict === true && start.length === multistreamHeader.length;
    return plain;
  };
}
