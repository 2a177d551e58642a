/** The requests with which a site exchanges documents with its hub and its neighbours (docs/protocol/meetings.md). */
import * as v from 'valibot';
import { subjectSchema } from '../../../base/access/grant.ts';
import { rangesSchema, summariesSchema } from '../../../crdt/documents/comparison.ts';
import { namesSchema } from '../../../crdt/documents/names.ts';
import { requestSchema } from '../../../protocols/documents/closed/meeting.ts';
import { nameOfDocument as name } from '../../../protocols/documents/parts.ts';
import { linkRequest } from '../wire/links.ts';
import { count, listOf, word } from '../wire/shapes.ts';

/** A notice with more names is replaced by one without any. */
export const maxNoticed = 256;
const maxFollowed = 1_024;

const bytes = v.custom<Uint8Array>((given) => given instanceof Uint8Array);
const generation = v.pipe(count, v.maxValue(2 ** 52));
const user = v.optional(subjectSchema);

/** A reply has names and their last positions. One without `changed` says that anything may have changed. */
export const followRequest = linkRequest({
  name: 'documents.follow',
  servedBy: ['hub'],
  input: v.object({ names: listOf(namesSchema, maxFollowed) }),
  reply: v.object({ changed: v.optional(listOf(v.tuple([name, count]), maxNoticed)) }),
});

export const compareRequest = linkRequest({
  name: 'documents.compare',
  servedBy: ['hub'],
  input: v.object({ names: namesSchema, ranges: rangesSchema }),
  reply: summariesSchema,
});

/** For a site that knows no position. `changes` is missing if the hub has nothing, or the site's copy is void. */
export const fetchRequest = linkRequest({
  name: 'documents.fetch',
  servedBy: ['hub'],
  input: v.object({ name, validThrough: count, vector: bytes }),
  reply: v.object({
    generation,
    changes: v.optional(v.object({ update: bytes, vector: bytes, digest: count, position: count })),
  }),
});

/** Hands in an update, and reads on from a position. `page` is missing if that position is gone, or the copy is void. */
export const syncRequest = linkRequest({
  name: 'documents.sync',
  servedBy: ['hub'],
  input: v.object({ name, validThrough: count, after: count, update: v.optional(bytes), user }),
  reply: v.object({
    generation,
    page: v.optional(v.object({ updates: v.array(bytes), through: count, hasMore: v.boolean() })),
  }),
});

/** With `user`, it erases: it needs only `write`, and deletes the document only if that is the user's alone. */
export const deleteRequest = linkRequest({
  name: 'documents.delete',
  servedBy: ['hub'],
  input: v.object({ name, user }),
  reply: v.object({ generation, wasThere: v.boolean() }),
});

/** Each request between neighbours says which device of its site has sent it. */
const sender = { device: word };
const keeps = listOf(namesSchema, maxFollowed);
/** A crew of the largest size, with 32 devices at each site. */
const maxReached = 8_192;

/**
 * A device's *card*: what it keeps of the names that both sides may read, and the devices that it reaches. `revision`
 * rises when it keeps other names or has another grant.
 */
export const cardRequest = linkRequest({
  name: 'documents.card',
  servedBy: ['neighbour'],
  input: v.object(sender),
  reply: v.object({ revision: count, keeps, reaches: listOf(v.pipe(v.string(), v.maxLength(129)), maxReached) }),
});
export type Card = ReplyOf<typeof cardRequest>;

/** Says that the sender's card has changed. */
export const newsRequest = linkRequest({
  name: 'documents.news',
  servedBy: ['neighbour'],
  input: v.object(sender),
  reply: v.unknown(),
});

/** Carries a request of a meeting, whose kind decides the reply. A comparison has what the sender `keeps`. */
export const meetRequest = linkRequest({
  name: 'documents.meet',
  servedBy: ['neighbour'],
  input: v.object({ ...sender, request: requestSchema, keeps: v.optional(keeps) }),
  reply: v.unknown(),
});

export type InputOf<Request extends { readonly input: v.GenericSchema }> = v.InferOutput<Request['input']>;
export type ReplyOf<Request extends { readonly reply: v.GenericSchema }> = v.InferOutput<Request['reply']>;
