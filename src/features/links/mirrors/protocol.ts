/** The requests of mirrors on a link, as docs/protocol/link-mirrors.md gives them. The site makes them all. */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { maxLargeValueBytes } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Cap } from '../../../base/reporting/caps.ts';
import { bytes, whole } from '../../../protocols/store/declare.ts';
import { maxContentBytes } from '../../../protocols/variables/learning/choices/contents.ts';
import { digestLength } from '../../../protocols/variables/learning/choices/stored.ts';
import { variableOfLog } from '../../../protocols/variables/learning/measures/stored.ts';
import type { LinkRequest } from '../wire/links.ts';
import { listOf } from '../wire/shapes.ts';
import { type Pattern, type Sort, sorts } from './patterns.ts';
import { parcelCodec } from './variables/parcel.ts';

/**
 * Maps and variables that one site mirrors. With more, its mirror stops, and its health says so.
 * @limit Links
 */
export const maxMirroredItems = 1_000;
export const mirroredItemsCap: Cap = {
  what: 'mirrored maps and variables',
  most: maxMirroredItems,
  advice: "Narrow the site's grant at the hub, or delete there what it does not need.",
};
/**
 * One mirrored variable, with the contributions of all of the hub's nodes. A larger one is not mirrored.
 * @limit Links
 */
const maxEditionBytes = 512 * 1024;
/**
 * Large entries that one site fetches at once. Further ones wait for their turn.
 * @limit Links
 */
export const maxOpenEntries = 8;
/** The latest date that fits into a stamp of the hybrid clock, with some room. */
const maxDate = 2 ** 42 - 2 ** 36;

const key = v.pipe(v.string(), v.maxLength(256));
const name = v.pipe(key, v.minLength(1));
const log = v.pipe(
  v.string(),
  v.check((given) => v.is(name, variableOfLog(given))),
);
const sort = v.picklist(sorts);
const range = { name, after: v.optional(key), until: v.optional(key) };
const fingerprints = listOf(whole(), 256);
const changes = listOf(v.tuple([key, v.optional(bytes(32 * 1024))]), 500);

function request<Input, Reply>(
  verb: string,
  input: v.GenericSchema<unknown, Input>,
  reply: v.GenericSchema<unknown, Reply>,
): LinkRequest<Input, Reply> {
  return { name: `mirror.${verb}`, servedBy: ['hub'], input, reply };
}

/** The *head* of a map or variable changes whenever that does. It is 0 for one that the hub no longer has. */
export type Head = readonly [sort: Sort, name: string, head: number];

export interface Listing {
  /** The hub's date, in milliseconds since 1970. */
  readonly date: number;
  /** Set in a full listing, whose `heads` are all that the site mirrors. Other listings have only changed heads. */
  readonly rules?: readonly Pattern[] | undefined;
  readonly heads: readonly Head[];
}

export const headsRequest = request<{ digest: number }, Listing>(
  'heads',
  v.object({ digest: whole() }),
  v.object({
    date: whole(0, maxDate),
    rules: v.optional(listOf(v.tuple([sort, v.pipe(v.string(), v.maxLength(1_024)), v.boolean()]), maxMirroredItems)),
    heads: listOf(v.tuple([sort, name, whole()]), 2 * maxMirroredItems),
  }),
);

export const changesRequest = request(
  'changes',
  v.object({ name, cursor: whole() }),
  v.object({ changes, cursor: whole(), hasMore: v.boolean(), hasGap: v.boolean() }),
);

export const matchRequest = request(
  'match',
  v.object({ ...range, digest: whole() }),
  v.object({ isSame: v.boolean() }),
);

export const differenceRequest = request(
  'difference',
  v.object({ ...range, fingerprints }),
  v.object({ changes, unmatched: fingerprints, next: v.optional(key) }),
);

export const entryRequest = request(
  'entry',
  v.object({ name, key }),
  v.object({ value: v.optional(bytes(maxLargeValueBytes)) }),
);

export const variableRequest = request(
  'variable',
  v.object({ name }),
  v.object({ edition: v.optional(bytes(maxEditionBytes)) }),
);

export const contentRequest = request(
  'content',
  v.object({ name, digest: v.pipe(v.string(), v.length(digestLength)) }),
  v.object({ content: v.optional(v.pipe(v.string(), v.maxBytes(maxContentBytes))) }),
);

export const parcelRequest = request(
  'parcel',
  v.object({ name: log, id: whole(), sums: bytes(parcelCodec.maxBytes) }),
  v.object({ version: whole() }),
);

export const idOf = (of: Sort, named: string): string => `${of}/${named}`;

export const digestOf = (value: unknown): number => hash('sha256', encodeValue(value), 'buffer').readUIntBE(0, 6) || 1;

export const byId = (heads: readonly Head[]): Map<string, Head> =>
  new Map(heads.map((head) => [idOf(head[0], head[1]), head]));

export const digestOfListing = (patterns: readonly Pattern[] | undefined, heads: ReadonlyMap<string, Head>): number =>
  digestOf([patterns, [...heads.keys()].sort().map((id) => heads.get(id))]);

export const tooManyText = `A site mirrors at most ${maxMirroredItems} maps and variables, and its grant covers more. Narrow the grant.`;

export function checkCount(count: number): void {
  if (count > maxMirroredItems) throw new QuorateError('LIMIT_EXCEEDED', tooManyText, { limit: maxMirroredItems });
}
