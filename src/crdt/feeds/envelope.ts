/**
 * The envelope: one update of one of an author's feeds. It is signed once, and forwarded unchanged.
 *
 * Layout, version 1. Numbers are big-endian. 163 bytes precede the payload:
 *
 *     at   size  field
 *      0      1  version, 1
 *      1      1  kind: 0 delta, 1 snapshot
 *      2      1  store: 1 members, 2 registry, 3 variables, 4 entries
 *      3     16  mesh tag: first 16 bytes of SHA-256("quorate mesh\0" + mesh name)
 *     19     32  author: raw Ed25519 public key
 *     51      8  epoch, 1 to 2^53-1: rises with each start of the author, never used twice
 *     59      8  seq, 1 to 2^53-1: counts the envelopes of this author, store and epoch
 *     67     32  previous: content hash of seq - 1 of the same epoch; zeros at seq 1
 *     99     64  signature
 *    163      -  payload: one Yjs update in V1 encoding (document.ts defines which updates are accepted)
 *
 * The *header* is bytes 0 to 99. The *content hash* is SHA-256(header + SHA-256(payload)). The signature
 * is the author's Ed25519 signature over "quorate/feed/1\0" + header + SHA-256(payload). Signing the
 * payload's hash instead of the payload keeps a proof of equivocation small: header, payload hash and
 * signature (195 bytes, a *signed header*) show what was signed without the payload. Leaving the signature
 * out of the content hash keeps one content from having two hashes.
 *
 * A `delta` continues seq - 1; a `snapshot` holds the whole state and replaces all that came before it in
 * its feed. The envelope with seq 1 is always a snapshot. An envelope of a higher epoch, in any store,
 * invalidates all feeds of that author with lower epochs.
 *
 * Receivers check in this order, and do not decode the payload until the signature is verified: size, shape, mesh,
 * author allowed, duplicate or stale by header and hash, signature, payload.
 */

import { hash, verify } from 'node:crypto';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import type { Identity } from '../../base/identity/identity.ts';
import type { StoreName } from './feeds.ts';

/** Number on the wire is the index plus one. Append only. */
export const storeNames: readonly StoreName[] = ['members', 'registry', 'variables', 'entries'];

export type EnvelopeKind = 'delta' | 'snapshot';

const headerBytes = 99;
const signatureBytes = 64;
export const envelopeOverheadBytes = headerBytes + signatureBytes;
const hashBytes = 32;
export const signedHeaderBytes = headerBytes + hashBytes + signatureBytes;
const version = 1;
/** The second byte of a snapshot; that of a delta is 0. */
export const snapshotKind = 1;
const zeros = new Uint8Array(32);
const domain = Buffer.from('quorate/feed/1\0', 'latin1');

export interface Header {
  readonly kind: EnvelopeKind;
  readonly store: StoreName;
  /** Raw Ed25519 public key; a view into the received bytes. */
  readonly authorKey: Uint8Array;
  readonly epoch: number;
  readonly seq: number;
  readonly previous: Uint8Array;
}

/** The signed data without the payload. Having this type does not mean that the signature was verified. */
export interface SignedHeader extends Header {
  readonly hash: Uint8Array;
  readonly payloadHash: Uint8Array;
  readonly signature: Uint8Array;
  /** Begins with the header. */
  readonly bytes: Uint8Array;
}

/** A well-formed envelope of this mesh. */
export interface Envelope extends SignedHeader {
  readonly payload: Uint8Array;
}

export function meshTag(mesh: string): Uint8Array {
  return sha256(Buffer.from(`quorate mesh\0${mesh}`, 'utf8')).subarray(0, 16);
}

function sha256(bytes: Uint8Array): Uint8Array {
  const digest = hash('sha256', bytes, 'buffer');
  return new Uint8Array(digest.buffer, digest.byteOffset, digest.length);
}

/** Parses an envelope, or returns why it is not valid. The result holds views of `bytes`. */
export function readEnvelope(bytes: Uint8Array, mesh: Uint8Array): Envelope | string {
  if (bytes.length < envelopeOverheadBytes) return 'short';
  const header = readHeader(bytes, mesh);
  if (typeof header === 'string') return header;
  return envelopeOf(header, bytes);
}

function envelopeOf(
  header: Pick<Header, 'kind' | 'store' | 'epoch' | 'seq'>,
  bytes: Uint8Array,
  payloadHash = sha256(bytes.subarray(envelopeOverheadBytes)),
  hash = contentHash(bytes, payloadHash),
): Envelope {
  const { kind, store, epoch, seq } = header;
  return {
    kind,
    store,
    epoch,
    seq,
    bytes,
    payloadHash,
    hash,
    authorKey: bytes.subarray(19, 51),
    previous: bytes.subarray(67, headerBytes),
    signature: bytes.subarray(headerBytes, envelopeOverheadBytes),
    payload: bytes.subarray(envelopeOverheadBytes),
  };
}

/** Returns the envelope on a copy of its bytes. Received bytes are usually a view into a larger buffer. */
export function copyEnvelope(envelope: Envelope): Envelope {
  return envelopeOf(envelope, new Uint8Array(envelope.bytes), envelope.payloadHash, envelope.hash);
}

function readHeader(bytes: Uint8Array, mesh: Uint8Array): Header | string {
  if (bytes[0] !== version) return 'version';
  const kind = bytes[1];
  if (kind !== 0 && kind !== snapshotKind) return 'kind';
  const store = storeNames[(bytes[2] as number) - 1];
  if (store === undefined) return 'store';
  if (!sameBytes(bytes.subarray(3, 19), mesh)) return 'mesh';
  const view = new DataView(bytes.buffer, bytes.byteOffset, headerBytes);
  const epoch = readSafe(view, 51);
  const seq = readSafe(view, 59);
  if (epoch === undefined || seq === undefined) return 'number';
  const previous = bytes.subarray(67, 99);
  if (seq === 1 && (kind === 0 || !sameBytes(previous, zeros))) return 'first';
  return { kind: kind === 0 ? 'delta' : 'snapshot', store, authorKey: bytes.subarray(19, 51), epoch, seq, previous };
}

/** Reads 8 bytes as a positive safe integer. Returns undefined for any other number. */
function readSafe(view: DataView, at: number): number | undefined {
  const number = view.getUint32(at) * 0x1_0000_0000 + view.getUint32(at + 4);
  return number >= 1 && Number.isSafeInteger(number) ? number : undefined;
}

function writeSafe(view: DataView, at: number, number: number): void {
  view.setUint32(at, Math.floor(number / 0x1_0000_0000));
  view.setUint32(at + 4, number % 0x1_0000_0000);
}

/** A shared scratch buffer for the signed bytes. The content hash covers the same bytes without the domain. */
const signed = new Uint8Array(domain.length + headerBytes + hashBytes);
signed.set(domain);
const content = signed.subarray(domain.length);

/** Returns the signed bytes, valid only until the next envelope is processed. `bytes` must start with the header. */
export function signedContent(bytes: Uint8Array, payloadHash: Uint8Array): Uint8Array {
  content.set(bytes.subarray(0, headerBytes));
  content.set(payloadHash, headerBytes);
  return signed;
}

function contentHash(bytes: Uint8Array, payloadHash: Uint8Array): Uint8Array {
  signedContent(bytes, payloadHash);
  return sha256(content);
}

export interface Draft extends Omit<Header, 'authorKey'> {
  readonly mesh: Uint8Array;
  readonly payload: Uint8Array;
}

export function sealEnvelope(draft: Draft, identity: Pick<Identity, 'publicKey' | 'sign'>): Envelope {
  const bytes = new Uint8Array(envelopeOverheadBytes + draft.payload.length);
  bytes[0] = version;
  bytes[1] = draft.kind === 'delta' ? 0 : snapshotKind;
  bytes[2] = storeNames.indexOf(draft.store) + 1;
  bytes.set(draft.mesh, 3);
  bytes.set(identity.publicKey, 19);
  const view = new DataView(bytes.buffer);
  writeSafe(view, 51, draft.epoch);
  writeSafe(view, 59, draft.seq);
  bytes.set(draft.previous, 67);
  bytes.set(draft.payload, envelopeOverheadBytes);
  const payloadHash = sha256(draft.payload);
  bytes.set(identity.sign(signedContent(bytes, payloadHash)), headerBytes);
  return envelopeOf(draft, bytes, payloadHash);
}

/** Verifies the author's signature; about 95 µs. `key` must be the key of `authorKey`. */
export function verifySigned(signed: SignedHeader, key: Parameters<typeof verify>[2]): boolean {
  return verify(null, signedContent(signed.bytes, signed.payloadHash), key, signed.signature);
}

/** Returns the signed header: header, payload hash and signature, 195 bytes in total. */
export function toSignedHeader({ bytes, payloadHash, signature }: Envelope): Uint8Array {
  return Buffer.concat([bytes.subarray(0, headerBytes), payloadHash, signature]);
}

export function readSignedHeader(bytes: Uint8Array, mesh: Uint8Array): SignedHeader | string {
  if (bytes.length !== signedHeaderBytes) return 'length';
  const header = readHeader(bytes, mesh);
  if (typeof header === 'string') return header;
  const payloadHash = bytes.subarray(headerBytes, headerBytes + hashBytes);
  const signature = bytes.subarray(headerBytes + hashBytes);
  return { ...header, bytes, payloadHash, signature, hash: contentHash(bytes, payloadHash) };
}
