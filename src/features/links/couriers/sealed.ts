/**
 * A sealed batch or receipt: a label that couriers read, a body that only the other party can, and the author's signature
 * of both (docs/protocol/couriers.md). Pure.
 */
import { createCipheriv, createDecipheriv, hash, hkdfSync } from 'node:crypto';
import * as v from 'valibot';
import { attempt } from '../../../base/catching.ts';
import { decodeLarge, encodeLarge, encodeValue } from '../../../base/encoding/codec.ts';
import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import { createIdentity, type Identity } from '../../../base/identity/identity.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { statement } from '../wire/keys.ts';
import { key, signature } from '../wire/shapes.ts';
import { type Label, label } from './bag.ts';

const cipher = 'aes-256-gcm';
const tagBytes = 16;
/** Each key is used once. */
const nonce = new Uint8Array(12);

const bytes = v.custom<Uint8Array>((given) => given instanceof Uint8Array);
/** The label is signed as bytes, so that a courier can pass on the fields of a later release. */
const envelopeSchema = v.object({ label: bytes, ephemeral: key, body: bytes, signature });
type Envelope = v.InferOutput<typeof envelopeSchema>;

export interface Sealed {
  readonly label: Label;
  readonly envelope: Envelope;
}

/** Returns the key that signs, and the key that opens. */
export const keysOf = ({ kind, fromKey, toKey }: Label): [author: NodeId, reader: NodeId] =>
  kind === 'batch' ? [fromKey, toKey] : [toKey, fromKey];

/** The label names the author, so nobody can sign another's body as their own. */
const keyFrom = (secret: Uint8Array, { label, ephemeral }: Pick<Envelope, 'label' | 'ephemeral'>): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', secret, ephemeral, hash('sha256', statement('seal', label), 'buffer'), 32));

const signedPart = ({ label, ephemeral, body }: Omit<Envelope, 'signature'>): Uint8Array =>
  statement('sealed', label, ephemeral, hash('sha256', body, 'base64url'));

/** `entropy` is 32 random bytes. Returns undefined if the reader's key is unusable. */
export function seal(given: Label, content: unknown, author: Identity, entropy: Uint8Array): Uint8Array | undefined {
  const once = createIdentity(entropy);
  const secret = once.secretWith(keysOf(given)[1]);
  if (secret === undefined) return undefined;
  const head = { label: encodeValue(given), ephemeral: once.id };
  const encrypting = createCipheriv(cipher, keyFrom(secret, head), nonce);
  const parts = [encrypting.update(encodeLarge('A batch', content)), encrypting.final(), encrypting.getAuthTag()];
  const unsigned = { ...head, body: new Uint8Array(Buffer.concat(parts)) };
  return encodeLarge('A batch', { ...unsigned, signature: author.sign(signedPart(unsigned)) });
}

function parsed<Output>(schema: v.GenericSchema<unknown, Output>, encoded: Uint8Array): Output | undefined {
  const decoded = decodeLarge(encoded);
  const result = v.safeParse(schema, decoded.ok ? decoded.value : undefined, { abortEarly: true });
  return result.success ? result.output : undefined;
}

/** Returns undefined unless the key that the label names has signed it. Whose key that is, the caller must check. */
export function readSealed(encoded: Uint8Array): Sealed | undefined {
  const envelope = parsed(envelopeSchema, encoded);
  const read = envelope && parsed(label, envelope.label);
  if (envelope === undefined || read === undefined) return undefined;
  return isSignedBy(keysOf(read)[0], signedPart(envelope), envelope.signature) ? { label: read, envelope } : undefined;
}

/** Returns undefined if the body is not for this reader, or has another shape. */
export function open<Content>(
  { envelope }: Sealed,
  reader: Identity,
  schema: v.GenericSchema<unknown, Content>,
): Content | undefined {
  const { body, ephemeral } = envelope;
  const secret = reader.secretWith(ephemeral);
  if (secret === undefined || body.length < tagBytes) return undefined;
  const decrypting = createDecipheriv(cipher, keyFrom(secret, envelope), nonce).setAuthTag(body.subarray(-tagBytes));
  const plain = decrypting.update(body.subarray(0, -tagBytes));
  const isWhole = attempt(() => decrypting.final(), Error) !== undefined;
  return isWhole ? parsed(schema, new Uint8Array(plain)) : undefined;
}
