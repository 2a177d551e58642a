/**
 * Encodes certificates as canonical bytes, and as JSON for files. Invalid input throws `CERTIFICATE_INVALID` with the
 * reason `malformed`. A well-formed certificate proves nothing until `verify.ts` has checked it.
 */
import * as v from 'valibot';
import { Reader, Writer } from '../../../base/encoding/byte-fields.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { idLength, maxValidators } from '../../pbft/group.ts';
import { signatureLength } from '../../pbft/messages.ts';
import { maxAnswerBytes, maxCommandBytes } from '../machine/limits.ts';
import { whole } from '../machine/shapes.ts';
import type { Certificate } from './certificate.ts';

const format = 'quorate/certificate/1';
const groupLength = 32;
/** The size of a checkpoint proof with the most validators and signatures possible. */
export const maxProofBytes = 16_384;

export function encodeCertificate(certificate: Certificate): Uint8Array {
  const { group, epoch, query, statement, signatures, succession } = certificate;
  return new Writer()
    .text(format)
    .bytes(group)
    .uint(epoch)
    .bytes(query)
    .bytes(statement)
    .list(signatures, (w, { validator, signature }) => w.text(validator).bytes(signature))
    .list(succession, (w, proof) => w.bytes(proof))
    .finish();
}

/** Decodes a certificate without checking signatures. Throws `CERTIFICATE_INVALID` (`malformed`) if it cannot. */
export function decodeCertificate(bytes: Uint8Array): Certificate {
  const r = new Reader(bytes);
  if (r.text(format.length) !== format) throw malformed('it is of another kind or version');
  const certificate: Certificate = {
    group: own(r.bytes(groupLength)),
    epoch: r.uint(),
    query: own(r.bytes(maxCommandBytes)),
    statement: own(r.bytes(maxAnswerBytes)),
    signatures: r.list(maxValidators, (inner) => ({
      validator: inner.text(idLength) as NodeId,
      signature: own(inner.bytes(signatureLength)),
    })),
    // A succession has no limit. But each proof has a signature, so a few bytes cannot ask for many objects.
    succession: r.list(Math.max(maxValidators, bytes.length / signatureLength), (inner) =>
      own(inner.bytes(maxProofBytes)),
    ),
  };
  if (!r.complete) throw malformed('its encoding is malformed');
  return certificate;
}

/** A certificate as JSON, with its bytes in base64. */
export interface CertificateJson {
  readonly format: 'quorate/certificate/1';
  readonly group: string;
  readonly epoch: number;
  readonly query: string;
  readonly statement: string;
  readonly signatures: readonly { readonly validator: string; readonly signature: string }[];
  readonly succession: readonly string[];
}

export function certificateToJson(certificate: Certificate): CertificateJson {
  return {
    format,
    group: certificate.group.toBase64(),
    epoch: certificate.epoch,
    query: certificate.query.toBase64(),
    statement: certificate.statement.toBase64(),
    signatures: certificate.signatures.map(({ validator, signature }) => ({
      validator,
      signature: signature.toBase64(),
    })),
    succession: certificate.succession.map((proof) => proof.toBase64()),
  };
}

/**
 * Converts the output of `JSON.parse` to a certificate, without checking signatures. Throws `CERTIFICATE_INVALID`
 * (reason `malformed`) if it has the wrong shape.
 *
 * @example
 * const certificate = certificateFromJson(JSON.parse(await readFile('decision.json', 'utf8')));
 */
export function certificateFromJson(json: unknown): Certificate {
  const parsed = v.safeParse(jsonSchema, json, { abortEarly: true });
  if (!parsed.success) throw malformed(`${v.getDotPath(parsed.issues[0]) ?? 'it'} is malformed`);
  const { format: _, signatures, ...rest } = parsed.output;
  return {
    ...rest,
    signatures: signatures.map(({ validator, signature }) => ({ validator: validator as NodeId, signature })),
  };
}

const base64 = (maxBytes: number) =>
  v.pipe(
    v.string(),
    v.maxLength(Math.ceil(maxBytes / 3) * 4),
    v.transform((text) => ({ text, bytes: new Uint8Array(Buffer.from(text, 'base64')) })),
    // Node decodes base64 leniently, so accept only the canonical encoding.
    v.check(({ text, bytes }) => bytes.length <= maxBytes && bytes.toBase64() === text),
    v.transform(({ bytes }) => bytes),
  );
const jsonSchema = v.strictObject({
  format: v.literal(format),
  group: base64(groupLength),
  epoch: whole(),
  query: base64(maxCommandBytes),
  statement: base64(maxAnswerBytes),
  signatures: v.pipe(
    v.array(
      v.strictObject({
        validator: v.pipe(v.string(), v.maxLength(idLength), v.regex(/^[\x20-\x7e]*$/)),
        signature: base64(signatureLength),
      }),
    ),
    v.maxLength(maxValidators),
  ),
  succession: v.array(base64(maxProofBytes)),
});

/** Copies bytes, so that a certificate neither retains its network frame nor changes with it. */
const own = (bytes: Uint8Array): Uint8Array => new Uint8Array(bytes);

function malformed(why: string): QuorateError {
  return new QuorateError('CERTIFICATE_INVALID', `This is not a valid certificate: ${why}. Ask for another.`, {
    reason: 'malformed',
  });
}
