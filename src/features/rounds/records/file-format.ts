/** The file of an exported round. `docs/protocol/round-files.md` describes it. Files are kept for years, so it is frozen. */
import * as v from 'valibot';
import { decodeLarge } from '../../../base/encoding/codec.ts';
import { proofSchema } from '../../../work/homes/proof.ts';
import { signedFields } from '../validator/replies.ts';
import { roundFacts } from '../validator/statement.ts';

export const fileFormat = 'quorate/round/1';

const valueSchema = v.strictObject({
  /** The value for people to read. */
  json: v.unknown(),
  /** The stored bytes in base64, which the digest covers. */
  cbor: v.string(),
  /** Set for a large value, whose digest is the Merkle root of its chunks and not the hash of its bytes. */
  chunked: v.optional(v.literal(true)),
});
export type FileValue = v.InferOutput<typeof valueSchema>;

export const fileSchema = v.strictObject({
  format: v.literal(fileFormat),
  ...roundFacts,
  question: valueSchema,
  schema: v.optional(valueSchema),
  seats: v.array(
    v.strictObject({
      agent: v.optional(v.string()),
      subject: v.optional(v.string()),
      weight: v.number(),
      state: v.picklist(['answered', 'abstained', 'failed', 'gone', 'late']),
      why: v.optional(v.string()),
      value: v.optional(valueSchema),
      ...signedFields,
    }),
  ),
  verdict: v.optional(valueSchema),
  decisions: v.array(valueSchema),
  proof: proofSchema,
});
export type RoundFile = v.InferOutput<typeof fileSchema>;

export function fileValueOf(bytes: Uint8Array, isChunked: boolean): FileValue {
  const read = decodeLarge(bytes);
  return { json: read.ok ? plainJson(read.value) : null, cbor: bytes.toBase64(), ...(isChunked && { chunked: true }) };
}

/** Returns the nearest value that JSON has. */
export const plainJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null, replaceUnsupported));

function replaceUnsupported(_: string, value: unknown): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (value instanceof Uint8Array) return value.toBase64();
  if (value instanceof Map) return [...value];
  return value instanceof Error ? value.message : value;
}
