/** Commands, queries, answers and events of the streams reducer. */

import * as v from 'valibot';
import type { Chain } from '../../base/chain.ts';
import type { Cap } from '../../base/reporting/caps.ts';
import { bytes, since, storedValue, whole } from '../../protocols/store/declare.ts';
import { defineRefusals } from '../../protocols/store/store.ts';
import { homeName, inChain, maxStreamName, topicRequest } from '../workflows/journal/rows/message.ts';

export { maxStreamName };
export const maxReaderName = 100;
/**
 * Named readers (`as`) whose positions one stream stores. One more is refused with `LIMIT_EXCEEDED`.
 * @limit Streams
 */
export const maxStreamReaders = 100;
export const readersCap: Cap = {
  what: 'the named readers of a stream',
  most: maxStreamReaders,
  advice: 'Remove unused ones with `deleteReader`. For a reader per user, keep its offset and read with `after`.',
};
/** The most streams in one command or one read. */
export const maxStreamParts = 200;
/** The most items in one row. */
export const maxBatchItems = 1_000;
export const maxStreamErrorBytes = 4_096;
/** The most unanswered commands that a command can name. */
const maxAwaited = 64;
/** The streams of a process are interrupted when it has sent no command for this long. */
export const writerLeaseMs = 30_000;
export const maxGraceMs = 86_400_000;
/** Stands for `Infinity` in a retention. */
export const unlimited = Number.MAX_SAFE_INTEGER;

const text = (least: number, most: number) => v.pipe(v.string(), v.minLength(least), v.maxLength(most));
const name = text(1, maxStreamName);
const prefix = text(0, maxStreamName);
const reader = text(1, maxReaderName);
/** Tells a stream from earlier and later ones of its name. */
const id = text(1, 32);
const items = v.pipe(v.array(storedValue), v.minLength(1), v.maxLength(maxBatchItems));
const config = {
  keepMs: v.optional(whole(1)),
  keepBytes: v.optional(whole(1)),
  token: v.optional(whole()),
  /** The token of the agent whose id is the name up to its last slash. */
  agentToken: v.optional(whole()),
};
/** A process numbers its writers. */
const writer = whole(1);
/** The last entry that the writer has stored. */
const after = since(7, v.optional(whole()));
const stamp = since(7, v.optional(whole()));

/** What a stream is written for: a run (its owner's token, its id, the step), a task, or the call of an alarm. */
const work = v.union([
  v.strictTuple([v.literal('run'), whole(), text(1, 4_096), v.optional(whole())]),
  v.strictTuple([v.picklist(['task', 'alarm']), whole()]),
]);
export type Work = v.InferOutput<typeof work>;

/** The subject and the method of the call that writes. They decide which clients of the agent may read it. */
const caller = v.strictTuple([text(1, 256), text(0, 256)]);
export type Caller = v.InferOutput<typeof caller>;

const parts = {
  open: v.strictObject({
    name,
    writer,
    graceMs: whole(0, maxGraceMs),
    work: since(7, v.optional(work)),
    caller: since(12, v.optional(caller)),
    ...config,
  }),
  write: v.strictObject({ name, writer, items, after }),
  close: v.strictObject({
    name,
    writer,
    how: v.picklist(['end', 'fail', 'interrupted']),
    /** An encoded `Thrown`. */
    error: v.optional(v.pipe(storedValue, bytes(maxStreamErrorBytes))),
    after,
  }),
  /** With `hasBegun`, the items come from work that was accepted, so the subject's limits do not refuse them. */
  append: v.strictObject({
    name,
    items,
    ...config,
    subject: since(8, v.optional(text(1, 256))),
    hasBegun: since(8, v.optional(v.literal(true))),
    chain: inChain,
    caller: since(12, v.optional(caller)),
  }),
  /** Stores a position. `token` is that of the reader's leadership. */
  advance: v.strictObject({ name, id, reader, token: whole(), position: whole(), stamp }),
};
export type Verb = keyof typeof parts;
export type Part<Of extends Verb> = v.InferOutput<(typeof parts)[Of]>;

/** A process numbers these commands, so that each runs once. `awaited` are the earlier ones that it may still resend. */
const numbered = <Of extends Verb>(verb: Of) =>
  v.strictObject({
    kind: v.literal(`streams.${verb}` as const),
    epoch: whole(),
    number: whole(1),
    awaited: v.pipe(v.array(whole(1)), v.maxLength(maxAwaited)),
    parts: v.pipe(v.array(parts[verb]), v.maxLength(maxStreamParts)),
  });

/** `flat` selects the names that have no slash behind the prefix, and `nested` the others. */
const depth = v.picklist(['any', 'flat', 'nested']);
export type Depth = v.InferOutput<typeof depth>;
const range = { prefix, after: v.optional(prefix), depth };

export const streamCommands = v.variant('kind', [
  numbered('open'),
  numbered('write'),
  numbered('close'),
  numbered('append'),
  numbered('advance'),
  v.strictObject({ kind: v.literal('streams.delete'), name }),
  v.strictObject({ kind: v.literal('streams.deleteReader'), name, reader }),
  /** Deletes some of them. Answered with `deletedStreams`. */
  v.strictObject({ kind: v.literal('streams.deleteAll'), ...range }),
  /** Only the journal gives this command. `home` is the name of this group's home. */
  v.strictObject({ kind: since(9, v.literal('streams.request')), request: topicRequest, home: homeName }),
  /** Only the homes give this command, when the names with this prefix have got a rule. */
  v.strictObject({ kind: since(9, v.literal('streams.move')), prefix }),
]);
export type StreamCommand = v.InferOutput<typeof streamCommands>;
export type NumberedCommand = Extract<StreamCommand, { number: number }>;

/** Entries count from 1. A position is the number of the last entry that was read. */
const readRequest = v.strictTuple([name, v.union([whole(), v.picklist(['start', 'oldest', 'now'])])]);
export type ReadRequest = v.InferOutput<typeof readRequest>;

const subscriberKey = v.strictTuple([name, v.string(), whole()]);
export type SubscriberKey = [topic: string, agent: string, token: number];

export const streamQueries = v.variant('kind', [
  /** Answered with a page for each of the first few. */
  v.strictObject({ kind: v.literal('streams.read'), wants: v.pipe(v.array(readRequest), v.maxLength(maxStreamParts)) }),
  v.strictObject({ kind: v.literal('streams.info'), name }),
  v.strictObject({ kind: v.literal('streams.list'), ...range }),
  v.strictObject({ kind: since(9, v.literal('streams.subscribers')), prefix, after: v.optional(subscriberKey) }),
  /** Answered with the first `Gap`, if there is one. */
  v.strictObject({ kind: since(9, v.literal('streams.gap')) }),
]);
export type StreamQuery = v.InferOutput<typeof streamQueries>;

// Answers and events. They are not strict, so that a later release can add fields.

/** Why a part was refused. The other parts of its command count all the same. */
const problem = v.picklist(['stale', 'replaced', 'interrupted', 'deleted', 'is-topic', 'has-writer', 'readers']);
export type Problem = v.InferOutput<typeof problem>;
/** `append`, and with stamps `write`, are answered with the offset of their last item. The others get true. */
export const outcomes = v.array(v.union([v.literal(true), problem, v.tuple([id, whole(), stamp])]));
export type Outcome = true | Problem | Stored;
export type Stored = [id: string, last: number, stamp?: number | undefined];

export const deletedStreams = v.object({ deleted: whole(), next: v.optional(v.string()) });

/** An entry that is no item. `abandoned` follows `interrupted` if no writer has come in time. */
const mark = v.tuple([v.picklist(['restart', 'interrupted', 'end', 'fail', 'abandoned']), v.optional(bytes())]);
export type Mark = v.InferOutput<typeof mark>;
/** Entries that were stored together, with the agreed time, whether that is their stamp, and the date if it differs. */
const batch = v.tuple([
  whole(),
  v.array(v.union([bytes(), mark])),
  v.optional(v.literal(true)),
  v.optional(whole()),
  v.optional(v.never()),
  v.optional(caller),
]);
export type Batch = [
  at: number,
  entries: (Uint8Array | Mark)[],
  isStamped?: true | undefined,
  date?: number | undefined,
  /** The place of the calls that the items cause. Readers do not get it. */
  chain?: Chain | undefined,
  caller?: Caller | undefined,
];
export const stampOf = ([at, , isStamped]: Batch): number | undefined => isStamped && at;

const page = v.object({
  id,
  isTopic: v.boolean(),
  /** The entries up to this number are gone. */
  removed: whole(),
  last: whole(),
  /** The position that the batches follow. */
  after: whole(),
  batches: v.array(batch),
  /** The stamps of the position that was asked for, and of `removed`. */
  stamp,
  removedStamp: stamp,
});
export type Page = Omit<v.InferOutput<typeof page>, 'batches'> & { batches: Batch[] };
export const pages = v.array(v.optional(page));

/** A batch that follows the position `after`, which has this stamp. Without one, the stream was created or deleted. */
const update = v.tuple([name, id, whole(), v.optional(batch), stamp]);
export type Update = [name: string, id: string, after: number, batch: Batch | undefined, stamp?: number | undefined];
export const updates = v.array(update);

const shown = v.object({
  name,
  id,
  state: v.picklist(['topic', 'open', 'interrupted', 'ended', 'failed']),
  removed: whole(),
  last: whole(),
  items: whole(),
  bytes: whole(),
  restarts: whole(),
  createdAt: whole(),
  changedAt: whole(),
  keepMs: v.optional(whole()),
  keepBytes: v.optional(whole()),
  error: v.optional(bytes()),
  removedStamp: stamp,
  lastStamp: stamp,
  /** That of its writer, or of the last item of a topic. */
  caller: v.optional(caller),
});
export type Shown = v.InferOutput<typeof shown>;
export const foundStream = v.optional(
  v.object({ ...shown.entries, readers: v.array(v.object({ name: reader, position: whole(), at: whole(), stamp })) }),
);
export const streamsPage = v.object({ streams: v.array(shown), next: v.optional(v.string()) });

const subscription = v.object({ topic: name, agent: v.string(), action: v.string(), lag: whole(), missed: whole() });
export const subscriptionsPage = v.object({ subscriptions: v.array(subscription), next: v.optional(subscriberKey) });

/**
 * With `until`, a topic has removed an item that this agent lacked, and health says so until that agreed time. Without,
 * it keeps an overdue item for this agent or named reader.
 */
export const foundGap = v.optional(
  v.union([
    v.object({ topic: name, agent: v.string(), until: v.optional(whole()) }),
    v.object({ topic: name, reader }),
  ]),
);
export type Gap = NonNullable<v.InferOutput<typeof foundGap>>;

/** The events of one stream. Each is a list of `Update`. */
export const topicOf = (stream: string): string => `streams/of/${stream}`;
/** The same for all streams, with one event for each command. */
export const allStreamsTopic = 'streams/all';

export const { accepted, refused } = defineRefusals({
  reasons: { 'given-up': 'its sender had given up on it' },
});
