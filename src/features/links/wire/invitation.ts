/**
 * An invitation as one line of text: a prefix, and base64url of CBOR with a checksum. It holds a secret, so no error
 * quotes any part of it.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { decodePayload, encodeValue } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import { addresses, count, key, label, namePrefix, secret, siteName } from './shapes.ts';

const prefix = 'qlink1_';
const prefixOfKeys = 'qlink2_';
const checksumBytes = 4;
const maxLineLength = 16_384;

const schema = v.object({
  /** An enrolment key has no `name`, but the `prefix` of the names that it admits. */
  name: v.optional(siteName),
  prefix: v.optional(namePrefix),
  /** It only tells the site to expect a roster. */
  crew: v.optional(label),
  /** The name of the hub's mesh. */
  mesh: v.string(),
  addresses,
  hubKey: key,
  /** How often the hub had rotated its key. */
  generation: count,
  secret,
});
export type Invitation = v.InferOutput<typeof schema>;

const checksumOf = (body: Uint8Array): Buffer => hash('sha256', body, 'buffer').subarray(0, checksumBytes);

const prefixOf = ({ name }: Invitation): string => (name === undefined ? prefixOfKeys : prefix);

export function encodeInvitation(invitation: Invitation): string {
  const body = encodeValue(invitation);
  return prefixOf(invitation) + Buffer.concat([body, checksumOf(body)]).toString('base64url');
}

const unusable = (text: string): QuorateError => new QuorateError('INVALID_OPTIONS', text, { reason: 'invitation' });

/** Ignores the white space and quotes that mail, chat and `.env` files add. Throws `INVALID_OPTIONS`. */
export function decodeInvitation(given: string): Invitation {
  const line = given.slice(0, maxLineLength).replace(/[\s'"`\u2018-\u201f\u200b]/g, '');
  if (!/^qlink\d+_/.test(line))
    throw unusable(
      `This is not an invitation, which begins with '${prefix}'. Get one with 'quorate invite' at the hub.`,
    );
  if (!line.startsWith(prefix) && !line.startsWith(prefixOfKeys))
    throw unusable('This invitation is from a later release of Quorate. Upgrade Quorate on this site.');

  const text = line.slice(prefix.length);
  const bytes = Buffer.from(text, 'base64url');
  const body = bytes.subarray(0, -checksumBytes);
  const isWhole = bytes.toString('base64url') === text && checksumOf(body).equals(bytes.subarray(-checksumBytes));
  const decoded = isWhole ? decodePayload(new Uint8Array(body)) : undefined;
  const parsed = v.safeParse(schema, decoded?.ok ? decoded.value : undefined);
  if (parsed.success && line.startsWith(prefixOf(parsed.output))) return parsed.output;
  throw unusable(
    `This invitation was cut short or changed: its ${line.length} characters do not match its checksum. Copy the whole line again.`,
  );
}
