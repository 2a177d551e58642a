/** The grant of a link: as a user writes it, as a peer states it, and as it is stored. */
import * as v from 'valibot';
import { defaultLimits, resources } from '../../../base/access/grant.ts';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { QuorateError } from '../../../base/errors.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import type { LinkGrant } from '../api/mesh-links.ts';
import { maxGrantBytes } from '../validator/rows.ts';
import { linkGrantEntries } from './options.ts';

export const givenGrant = v.pipe(
  v.custom<object>((given) => !Array.isArray(given), 'must be an object, such as { agents: [...] }'),
  v.strictObject(linkGrantEntries) as v.GenericSchema<object>,
) as v.GenericSchema<unknown, LinkGrant>;

const text = v.optional(v.string());
const texts = v.optional(v.array(v.string()));
const permissions = v.array(v.union([v.string(), v.object({ name: text, prefix: text, can: texts, methods: texts })]));
const limits = v.object(v.entriesFromList(Object.keys(defaultLimits), v.optional(v.pipe(v.number(), v.minValue(1)))));

/** A grant as a peer reports it. It is only informative, so what a later release has added can be dropped. */
export const statedGrant = v.object({
  ...v.entriesFromList(resources, v.optional(permissions)),
  limits: v.optional(limits),
}) as v.GenericSchema<unknown, LinkGrant>;

export function encodeGrant(grant: LinkGrant): Uint8Array {
  const bytes = encodeValue(grant);
  if (bytes.length <= maxGrantBytes) return bytes;
  const message = `The grant or offer of a link holds ${maxGrantBytes} bytes, and this one has ${bytes.length}. Use a prefix in place of many names.`;
  throw new QuorateError('PAYLOAD_TOO_LARGE', message, { limit: maxGrantBytes });
}

const storedGrant = v.looseObject({}) as v.GenericSchema<unknown, LinkGrant>;

export function decodeGrant(bytes: Uint8Array): LinkGrant {
  const decoded = decodeValue(bytes);
  return parseReply(storedGrant, decoded.ok && decoded.value);
}
