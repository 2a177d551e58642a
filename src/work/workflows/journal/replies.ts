/** What the journal answers, as its clients check it. */

import * as v from 'valibot';
import { bytes, integer, node, row, whole } from '../../../protocols/store/declare.ts';
import { entryRow, flag, maxCalls, states } from './commands.ts';
import { askingRound } from './rows/attestation.ts';
import { chain } from './rows/message.ts';

export const runsAgentSchema = v.object({ agent: v.optional(v.string()), holdsUp: v.boolean() });

/** For each id: the workflow, agent and subject of its run, if there is one. */
export const callersSchema = v.array(v.optional(v.tuple([v.string(), v.optional(v.string()), v.optional(v.string())])));

export const headSchema = v.strictObject({
  id: v.string(),
  workflow: v.string(),
  version: v.optional(integer),
  state: v.picklist(states),
  node: v.optional(v.string()),
  startedAt: v.number(),
  endedAt: v.optional(v.number()),
  /** The number of steps and other calls that have ended. */
  done: integer,
  /** Each entry is [name, start time, question]. Large questions are left out. */
  waits: v.array(v.tuple([v.string(), v.number(), v.optional(bytes())])),
  // The rest comes only with `details`.
  /** The id of each of `waits`, and the size of its question. */
  asks: v.optional(v.array(v.strictTuple([v.string(), integer]))),
  parent: v.optional(v.string()),
  continued: v.optional(integer),
  rerunOf: v.optional(v.string()),
  rerunAs: v.optional(v.string()),
  // These come only with `links`.
  caller: v.optional(v.string()),
  topic: v.optional(v.string()),
  sent: v.optional(v.array(v.string())),
  /** With `uses`: the run is an owed message, work in another home may ask for it again, or it has an idempotency key. */
  keptFor: v.optional(v.picklist(['debt', 'dependent', 'key'])),
  /** With `errors`: what a failed run has thrown. */
  error: v.optional(bytes()),
  // These come only with `uses`.
  origin: v.optional(v.string()),
  depth: v.optional(integer),
  askedBy: v.optional(v.string()),
  /** With `keys`: the mark of the run's keys, and whether they are named. */
  keys: v.optional(v.strictTuple([v.optional(integer), v.boolean()])),
});
export type Head = v.InferOutput<typeof headSchema>;

/**
 * `outcome` is the result of an ended run, or the reason why the run is stuck. For an action that is `waiting`,
 * it is the id of its agent's first open run.
 */
export const foundSchema = v.strictObject({ head: headSchema, outcome: v.optional(bytes()) });
/** `next` is the cursor for the next page. With `details`, `from` is the index of the first entry. */
export const entriesSchema = v.strictObject({
  entries: v.array(entryRow.schema),
  next: v.optional(integer),
  from: v.optional(integer),
});
/** [node, number of runs]. */
export const sharesSchema = v.array(v.strictTuple([node, integer]));
/** [oldest version, latest version] of the definitions on live nodes. */
export const versionsSchema = v.array(v.strictTuple([integer, integer]));
export const listSchema = v.strictObject({ runs: v.array(headSchema), next: v.optional(integer) });
export const openRunsSchema = v.object({
  runs: v.array(
    v.object({
      id: v.string(),
      workflow: v.string(),
      version: integer,
      subject: v.optional(v.string()),
      agent: v.optional(v.string()),
      /** How many of its calls have ended. */
      settled: integer,
      /** It has had an owner, and has not stepped aside. */
      hasBegun: v.boolean(),
      isMessage: flag,
      round: v.optional(askingRound),
    }),
  ),
  next: v.optional(integer),
});
/** The oldest one-way message that has failed, and how many have. With `hasMore`, the count has stopped there. */
export const failedMessagesSchema = v.optional(
  v.object({ id: v.string(), workflow: v.string(), error: v.optional(bytes()), count: integer, hasMore: v.boolean() }),
);
export type FailedMessages = v.InferOutput<typeof failedMessagesSchema>;
export const questionSchema = v.optional(bytes());
/** The names of the workflows that live nodes define. */
export const definedSchema = v.array(v.string());
/** A run's place in its chain, and its number in the chain's count. No limit fails a run that `isExempt`. */
const standing = v.object({ ...chain.entries, ordinal: v.optional(integer), isExempt: flag });
export type Standing = v.InferOutput<typeof standing>;
const heldAgent = v.pipe(
  v.tuple([v.string(), integer]),
  v.transform(([id, token]) => ({ id, token })),
);
/**
 * [id, workflow, version, token, number of entries, entries, mark, the agent and the token of its record, subject,
 * whether keys are named, whether its input is a message, the round that it answers, its standing].
 */
const ownedRow = v.tuple([
  v.string(),
  v.string(),
  integer,
  integer,
  integer,
  v.optional(v.array(entryRow.schema)),
  v.optional(integer),
  v.optional(heldAgent),
  v.optional(v.string()),
  flag,
  flag,
  v.optional(askingRound),
  v.optional(standing),
]);
export type OwnedRow = v.InferOutput<typeof ownedRow>;
/** An event of `nodeTopic`: the id of a run that has changed, the run of a message, or the result of a call. */
export const newsSchema = v.union([
  v.string(),
  ownedRow,
  v.strictObject({ id: v.string(), token: integer, index: integer, entry: entryRow.schema }),
]);
export const ownedSchema = v.strictObject({ runs: v.array(ownedRow), next: v.optional(integer) });
export type OwnedPage = v.InferOutput<typeof ownedSchema>;
/**
 * [version, token, the node's token before it, agreed time, mark, whether keys are named, standing], if the sender of a
 * `claim` has got the run.
 */
export const claimedSchema = v.optional(
  v.strictTuple([integer, integer, integer, v.number(), v.optional(integer), flag, v.optional(standing)]),
);
/** The call that an agent's holder has claimed, or `none` if the agent has no open call. */
export type NextCall = OwnedRow | 'none';
const nextCall = v.optional(v.union([v.literal('none'), ownedRow]));
/** A call in a preview. The last three fields are those of its `started` entry. */
export const waitingRow = row({
  number: integer,
  id: v.string(),
  workflow: v.string(),
  version: integer,
  subject: v.optional(v.string()),
  hasNamedKeys: v.boolean(),
  isMessage: v.boolean(),
  standing: v.optional(standing),
  at: v.number(),
  trace: v.optional(v.string()),
  input: bytes(),
});
export type WaitingCall = v.InferOutput<typeof waitingRow.schema>;
const preview = v.optional(v.array(waitingRow.schema));
/** [index of the first appended entry, new length of the journal, agreed time, the answers to `claim` and `preview`]. */
export const appendedSchema = v.strictTuple([integer, integer, v.number(), nextCall, preview]);
/** The answer to each start of a `journal.queue`. */
export const queuedSchema = v.array(v.any());

export const namesSchema = v.object({ names: v.array(v.string()), next: v.optional(v.string()) });

/** See `run/core/kept-keys.ts`. */
const keptKeys = v.object({
  /** What the keys of the unlisted steps begin with. Unset if those get keys of this run. */
  prefix: v.optional(v.string()),
  /** The key of each listed step, or null if it gets one of this run. */
  steps: v.record(v.string(), v.nullable(v.string())),
  /** The encoded `KeptKeys` of the child or callee that a call starts. */
  below: v.record(
    v.string(),
    v.custom<Uint8Array>((value) => value instanceof Uint8Array),
  ),
});
export type KeptKeys = v.InferOutput<typeof keptKeys>;

const unendedCalls = v.array(v.tuple([whole(0, maxCalls - 1), v.string(), v.optional(v.string())]));
/** The calls of a failed run that have no entry: the number, the name, and the id of a child. */
export type UnendedCalls = v.InferOutput<typeof unendedCalls>;

// Any member may have written these notes.
export const keptKeysIn = (note: unknown): KeptKeys | undefined => (v.is(keptKeys, note) ? note : undefined);
export const unendedCallsIn = (note: unknown): UnendedCalls => (v.is(unendedCalls, note) ? note : []);
