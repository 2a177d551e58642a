/** The requests on the rows of a courier, and their answers. */
import * as v from 'valibot';
import { storedValue } from '../../../protocols/store/declare.ts';
import { count, label as crewName, listOf, word } from '../wire/shapes.ts';
import { label, stream, streamKey, want } from './bag.ts';

/** An event has the crew, the sender and the receiver of a stream that has changed, and whether its series or receipt is new. */
export const couriersTopic = 'couriers';
export const eventSchema = v.tuple([crewName, word, word, v.boolean()]);

export const pageSize = 64;
/** About what the rows of a batch take besides its bytes. */
export const batchOverhead = 128;

const ofStream = { crew: crewName, stream: streamKey };

export const commands = v.variant('kind', [
  // The node has checked the signatures. It answers whether all have had room.
  v.strictObject({
    kind: v.literal('couriers.put'),
    crew: crewName,
    items: listOf(v.strictObject({ label, sealed: storedValue }), pageSize + 1),
  }),
  // It is ignored if the stream has changed since.
  v.strictObject({ kind: v.literal('couriers.drop'), ...ofStream, change: count }),
]);
export type Command = v.InferOutput<typeof commands>;

export const queries = v.variant('kind', [
  v.strictObject({ kind: v.literal('couriers.changes'), crew: crewName, after: count }),
  v.strictObject({ kind: v.literal('couriers.streams'), crew: crewName, streams: listOf(streamKey, pageSize) }),
  v.strictObject({ kind: v.literal('couriers.items'), ...ofStream, want }),
  v.strictObject({ kind: v.literal('couriers.loads'), after: v.optional(v.strictTuple([word, word])) }),
]);
export type Query = v.InferOutput<typeof queries>;

/** `change` is the token of the stream's last change. */
export const changesAnswer = v.array(v.object({ stream, change: count }));

/** `room` is how many bytes the stream may add, and `bytes` how many a new series would free. */
const holding = v.object({ stream: v.optional(stream), bytes: count, room: v.number() });
export type Holding = v.InferOutput<typeof holding>;
export const streamsAnswer = v.array(holding);

/** A page of what is wanted of the stream as it is now. */
export const itemsAnswer = v.optional(
  v.object({
    stream,
    receipt: v.optional(storedValue),
    batches: v.array(storedValue),
  }),
);

const load = v.object({ crew: crewName, from: word, to: word, messages: count, bytes: count, since: v.number() });
export type Load = v.InferOutput<typeof load>;
export const loadsAnswer = v.object({ loads: v.array(load), used: count, quota: count });
