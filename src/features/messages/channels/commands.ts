/** The commands, queries and answers of channels. docs/protocol/channels.md describes them. */
import * as v from 'valibot';
import { refusalReasons } from '../../../base/reporting/link-refusals.ts';
import type { Value } from '../../../base/value.ts';
import { namedQuery } from '../../../protocols/coordination/primitives/named.ts';
import { bytes, name, since, whole } from '../../../protocols/store/declare.ts';
import { defineRefusals } from '../../../protocols/store/store.ts';
import { rootName } from '../../../work/homes/names.ts';
import { bounceReasons, message } from '../../../work/workflows/journal/rows/message.ts';
import { stampPattern } from './stamps.ts';

/**
 * The time for which a sender keeps the messages that another home has acknowledged, in case that home is restored. It
 * ends early when three quarters of the sender's quota are used.
 * @limit Storage
 */
export const keepSentMs = 7 * 86_400_000;
/** The most messages that one command handles. Each costs about ten rows. */
export const batchSize = 100;
/** A batch of several messages has at most this many bytes besides its large values, so that it fits into a command. */
export const batchBytes = 48 * 1024;
export const pageSize = 64;
/**
 * A value in a message that couriers carry. A message with a larger one waits for a connection to its receiver.
 * @limit Links
 */
export const maxSealedBytes = 4 << 20;

/** Wakes the driver. An event is the key of a channel with new work, or a unit whose home must be found. */
export const channelsTopic = 'channels';

export const { accepted, refused, tooMany } = defineRefusals({
  limits: { 'channels-per-link': 'new channels of one link, which regains one each hour' },
  handled: ['link-backlog', 'link-storage'],
});

const home = v.union([v.literal(rootName), name]);
/** Two groups have two channels each way, so that no result waits behind the calls that a full receiver refuses. */
const lane = v.picklist(['calls', 'results']);
export type Lane = v.InferOutput<typeof lane>;

export const channelKey = v.strictTuple([home, lane]);
export type ChannelKey = [to: string, lane: Lane];

/** A channel as its receiver names it. `origin` tells the sending group from a former one of the same name. */
const source = v.strictTuple([home, lane, name]);
export type Source = readonly [from: string, lane: Lane, origin: string];

const refusal = v.picklist(refusalReasons);

/** A place in a channel, just behind the row with this number. The digest covers all rows up to there. */
export const mark = v.strictObject({
  epoch: whole(),
  number: whole(),
  date: whole(),
  digest: v.pipe(v.string(), v.maxLength(32)),
  /** How many refusals the sender knew of when it sent the row. A restored sender that knows fewer has lost some. */
  seenRefusals: v.optional(whole()),
  /** In a cursor: the rows of the last batch that the receiver has refused (`refused.ts`). */
  refused: v.optional(v.pipe(v.array(v.strictTuple([whole(), refusal])), v.maxLength(batchSize))),
});
export type Mark = v.InferOutput<typeof mark>;

export const stamp = v.pipe(v.string(), v.regex(stampPattern));

/** A message, with what channels need to know of it. Only the journal reads the message itself. */
export const envelope = v.strictObject({
  /** The name that decides the home: an agent, or a run. */
  receiver: v.pipe(v.string(), v.nonEmpty()),
  subject: v.optional(name),
  message: v.custom<Value>((input) => input !== undefined),
  /** The number of its row, by which a receiver can refuse it. */
  number: v.optional(whole()),
  /** Set in place of the message if an earlier one for the same action was refused, for this reason. */
  withheld: v.optional(refusal),
  /** Set if it has waited in the queue. The receiver recognises a repeat by it (`overtakers.ts`). */
  stamp: since(10, v.optional(stamp)),
});
export type Envelope = v.InferOutput<typeof envelope>;

/** What the receiving mesh knows of the peer from which a batch has come. */
const fromLink = v.strictObject({
  peer: name,
  /** Identifies the peer's device. It changes when an operator admits another under the same name. */
  device: name,
  /** The home to which calls for the peer go. */
  main: home,
  /** The indexes of the envelopes whose agents have no settled home yet. These are held back. */
  unsettled: v.array(whole()),
  storedBytes: v.optional(whole(1)),
  openWork: v.optional(whole(1)),
  /** The room for the peer's backlog in the further homes to which this group will pass messages on. */
  roomAhead: since(10, v.optional(whole())),
});
export type FromLink = v.InferOutput<typeof fromLink>;

/** The rows that lead from one mark to another. A row whose message was erased or given up has no envelope. */
export const batch = v.strictObject({
  after: mark,
  end: mark,
  envelopes: v.pipe(v.array(envelope), v.maxLength(batchSize)),
  /** Tells a restored receiver that the results up to this date which it still lacks are lost for good. */
  gapUntil: v.optional(whole()),
  link: v.optional(fromLink),
});
export type Batch = v.InferOutput<typeof batch>;

const groupId = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/));
const place = v.pick(mark, ['number', 'date', 'digest']);
const leftoverCall = v.strictObject({
  ...v.pick(envelope, ['receiver', 'subject']).entries,
  message: message.options[0],
  action: v.optional(v.string()),
});
export type LeftoverCall = v.InferOutput<typeof leftoverCall>;
const farHome = v.pipe(v.string(), v.regex(/^[\w.:-]{0,129}$/));
const ofChannel = { origin: groupId, to: farHome };

/** A part of what a former group with this `origin` has not delivered (`adoption.ts`). */
const leftover = v.variant('kind', [
  v.strictObject({
    kind: v.literal('head'),
    ...ofChannel,
    /** `base` is the last acknowledged row. */
    head: v.strictObject({
      origin: v.optional(name),
      cursor: mark,
      base: place,
      epochs: v.pipe(
        v.array(v.strictObject({ id: whole(), after: whole(), date: whole(), queued: v.optional(stamp) })),
        v.nonEmpty(),
      ),
      seenRefusals: v.optional(whole()),
      start: v.optional(whole()),
    }),
  }),
  /** A row that follows the one with the digest `after`. */
  v.strictObject({
    kind: v.literal('row'),
    ...ofChannel,
    after: mark.entries.digest,
    place,
    stamp: v.optional(stamp),
    call: v.optional(leftoverCall),
  }),
  /** A message without a number. It is set aside if it has a `refusal`, and delayed or held back if it has no `to`. */
  v.strictObject({
    kind: v.literal('waiting'),
    origin: groupId,
    to: v.optional(farHome),
    call: leftoverCall,
    refusal: v.optional(refusal),
    dueAt: v.optional(v.pipe(v.number(), v.finite())),
  }),
  v.strictObject({ kind: v.literal('end'), ...ofChannel }),
]);
export type Leftover = v.InferOutput<typeof leftover>;

/** The version of the channel that a forwarder has read. If another has acted since, the request has no effect. */
const asRead = { channel: channelKey, version: whole() };

/** How many bytes may leave next, and the hashes of the large values that the receiver has already. */
const window = v.strictObject({ bytes: whole(1), crossed: v.pipe(v.array(name), v.maxLength(batchSize)) });
export type Window = v.InferOutput<typeof window>;

/** A group does not know the name of its home, so a command states it as `from`, or as `to` at the receiver. */
export const commands = v.variant('kind', [
  /** Only the journal gives this command. */
  v.strictObject({
    kind: v.literal('channels.post'),
    ...envelope.entries,
    lane,
    /** Another home. Without it, the message is held back until a node has found the home, which may be this one. */
    to: v.optional(home),
    delayMs: v.optional(whole()),
    /** Set if a reply is expected. Until `stopAwaiting` gets this key, the loss of the receiver bounces the message. */
    awaited: v.optional(v.string()),
    /** The action or workflow that sends a call. */
    action: since(10, v.optional(v.string())),
    /** The agent that sends the message. */
    sender: since(10, v.optional(name)),
  }),
  /** Drops the messages that this agent has sent to itself so far. Only reducers can send it. */
  v.strictObject({ kind: since(10, v.literal('channels.dropOwn')), agent: name }),
  /** Replaces the message of a parcel, and ends its delay. Only reducers can send it. */
  v.strictObject({ kind: since(10, v.literal('channels.amend')), parcel: whole(), message: envelope.entries.message }),
  /** Passes on messages that are held back, to this group itself if `to` is `from`. Answers whether more are left. */
  v.strictObject({ kind: v.literal('channels.route'), unit: name, from: home, to: home }),
  /** Gives up messages that are held back, or with `to`, those that this home has refused. Answers with their number. */
  v.strictObject({ kind: v.literal('channels.discard'), unit: name, from: home, to: v.optional(home) }),
  /** Gives up the waiting calls of an agent, action or workflow, a page at a time. */
  v.strictObject({
    kind: since(10, v.literal('channels.discardSent')),
    sender: name,
    from: home,
    before: v.optional(whole()),
  }),
  /** Gives up a message that is still delayed. Answers whether it was. */
  v.strictObject({ kind: since(11, v.literal('channels.discardDelayed')), parcel: whole(), from: home }),
  /** Gives back the overdue calls to a unit whose kind the mesh does not know (`unknown-kinds.ts`). */
  v.strictObject({ kind: v.literal('channels.return'), unit: name, from: home }),
  /** Takes a batch that begins at the cursor, and answers with the cursor. */
  v.strictObject({ kind: v.literal('channels.deliver'), source, to: home, ...batch.entries }),
  /**
   * Stores the receiver's cursor at the sender, and numbers a batch of the queued messages: in turn if there is a
   * `window`, and else the oldest. Answers with the channel's state, or nothing if `version` is old.
   */
  v.strictObject({
    kind: v.literal('channels.acknowledge'),
    ...asRead,
    from: home,
    origin: name,
    cursor: mark,
    isInMesh: since(10, v.optional(v.boolean())),
    window: since(10, v.optional(window)),
    /** The cursor is from a receipt, so only messages that couriers can carry are numbered. */
    isSealed: since(11, v.optional(v.literal(true))),
  }),
  /** Numbers a batch of such messages. The version stays, so that a receipt on its way still counts. */
  v.strictObject({ kind: since(11, v.literal('channels.number')), ...asRead, from: home }),
  /** Gives up the first message that waits, if it is for this receiver. Answers whether it was. */
  v.strictObject({ kind: v.literal('channels.skip'), ...asRead, from: home, receiver: name }),
  /** Gives up a part of a channel whose receiver is gone for good, and in the end the channel. */
  v.strictObject({ kind: v.literal('channels.abandon'), ...asRead, from: home }),
  /** Fails a batch of the calls that a replaced receiver had taken. After the last, its successor gets the channel. */
  v.strictObject({ kind: v.literal('channels.replace'), ...asRead, from: home, origin: name }),
  /** Appends a batch of the refused messages again, and has the cursor checked. Answers whether it has found any. */
  v.strictObject({ kind: v.literal('channels.retry'), channel: channelKey }),
  /** Adopts a batch of what a former group has left at the sequence `seq`. Answers whether more of that is needed. */
  v.strictObject({
    kind: since(11, v.literal('channels.adopt')),
    group: groupId,
    seq: whole(),
    leftovers: v.pipe(v.array(leftover), v.maxLength(batchSize)),
    isLast: v.boolean(),
  }),
  /** Deletes the losses of the channels to a home. Answers whether there were any. */
  v.strictObject({ kind: v.literal('channels.dismiss'), to: home }),
]);
export type ChannelCommand = v.InferOutput<typeof commands>;
export type CommandOf<Verb> = Extract<ChannelCommand, { kind: `channels.${Verb & string}` }>;

const lossKind = v.picklist(['gap', 'forgotten', 'undelivered']);

/** What the sender's own mesh keeps of a channel's latest series (`sealing.ts`), and what its receipt says. */
const sealedSoFar = v.strictObject({
  /** It changes with the key of either side. */
  keys: v.string(),
  sealed: v.optional(
    v.strictObject({
      series: whole(),
      terms: name,
      end: whole(),
      through: v.optional(whole()),
      isStuck: v.boolean(),
      hasMessages: v.boolean(),
    }),
  ),
  /** `version` is that of the channel when the answered batch was sealed. A home that was given up has no origin. */
  receipt: v.optional(
    v.strictObject({
      version: whole(),
      origin: v.optional(name),
      formerOrigin: v.optional(name),
      cursor: v.optional(mark),
    }),
  ),
});
export type SealedSoFar = v.InferOutput<typeof sealedSoFar>;

/** The place of a sealed batch in its series. It has the rows behind `after`, up to `end`. */
export const sealedRun = v.object({ series: whole(), terms: name, isFirst: v.boolean(), after: whole(), end: whole() });

export const sealingStep = v.variant('verb', [
  v.object({ verb: v.picklist(['acknowledge', 'replace', 'abandon', 'number']), version: whole() }),
  v.object({
    verb: v.literal('seal'),
    version: whole(),
    /** The receiver's, if it has ever answered. */
    origin: v.optional(name),
    run: sealedRun,
    batch,
    marks: v.array(mark),
  }),
]);
export type SealingStep = v.InferOutput<typeof sealingStep>;

export const queries = v.variant('kind', [
  v.strictObject({
    kind: since(11, v.literal('channels.sealing')),
    channel: channelKey,
    maxBytes: whole(1, batchBytes),
    isConnected: v.boolean(),
    ...sealedSoFar.entries,
  }),
  v.strictObject({ kind: v.literal('channels.get'), channel: channelKey }),
  v.strictObject({ kind: v.literal('channels.list'), after: v.optional(channelKey) }),
  v.strictObject({
    kind: v.literal('channels.read'),
    ...asRead,
    after: whole(),
    until: whole(),
    maxBytes: v.optional(whole(1, batchBytes)),
    maxLargeBytes: since(10, v.optional(whole())),
  }),
  /** The envelope of a queued parcel. */
  v.strictObject({ kind: since(10, v.literal('channels.queued')), channel: channelKey, parcel: whole() }),
  v.strictObject({ kind: v.literal('channels.cursor'), source }),
  v.strictObject({ kind: v.literal('channels.held') }),
  v.strictObject({ kind: since(10, v.literal('channels.room')), peer: name, main: home }),
  v.strictObject({ kind: since(10, v.literal('channels.backlogs')) }),
  /** The counts of the readings that were dropped outside of a channel. */
  v.strictObject({ kind: since(10, v.literal('channels.dropped')) }),
  /** A page of the messages that are delayed beyond this date. */
  v.strictObject({ kind: v.literal('channels.delayed'), date: whole(), after: v.optional(whole()) }),
  /** The senders and receivers of delayed messages. */
  namedQuery('channels.named'),
  /** The first delayed messages from and to an agent. */
  v.strictObject({ kind: since(10, v.literal('channels.delayedOf')), agent: name }),
  /** A page of the delayed calls to the agents whose ids begin with `prefix`. Answered with `delayedPage`. */
  v.strictObject({
    kind: since(11, v.literal('channels.scanDelayed')),
    prefix: v.union([v.literal(''), name]),
    after: v.optional(v.strictTuple([name, whole()])),
    inputs: v.boolean(),
  }),
  /** Whether `channels.return` would find a call at this date. */
  v.strictObject({ kind: v.literal('channels.overdue'), unit: name, date: whole() }),
  v.strictObject({ kind: v.literal('channels.units'), after: v.optional(name) }),
  v.strictObject({ kind: v.literal('channels.losses'), after: v.optional(v.strictTuple([home, lossKind])) }),
]);
export type ChannelQuery = v.InferOutput<typeof queries>;
export type QueryOf<Verb> = Extract<ChannelQuery, { kind: `channels.${Verb & string}` }>;

const queueState = v.object({
  count: whole(),
  /** Whether something can be numbered in any window. */
  isReady: v.boolean(),
  /** The large values to send ahead. One that `isNext` in its ring can be numbered once it has crossed. */
  large: v.array(v.object({ hash: name, parcel: whole(), ring: whole(), isNext: v.boolean() })),
});
export type QueueState = v.InferOutput<typeof queueState>;

export const droppedCounts = v.optional(v.object({ expired: whole(), replaced: whole() }));

export const channelState = v.object({
  ...asRead,
  origin: v.optional(name),
  cursor: mark,
  acknowledged: whole(),
  /** The unacknowledged rows and the queued messages. */
  backlog: whole(),
  queue: v.optional(queueState),
  /** In the answer to an acknowledgement: how much of its window it has filled, and its agreed date. */
  filledBytes: v.optional(whole()),
  date: v.optional(v.number()),
  dropped: droppedCounts,
  /** The date of the oldest message that waits, and the receiver of the first. */
  since: v.optional(whole()),
  receiver: v.optional(v.string()),
  /** The messages that are set aside, with the unit and the reason of one. */
  refused: v.optional(v.object({ count: whole(), receiver: v.string(), reason: refusal })),
});
export type ChannelState = v.InferOutput<typeof channelState>;

/** `bytes` includes large values. */
export const rowsPage = v.object({
  end: mark,
  envelopes: v.array(envelope),
  gapUntil: v.optional(whole()),
  bytes: whole(),
});
export type RowsPage = v.InferOutput<typeof rowsPage>;

export const delayedPage = v.object({
  messages: v.array(
    v.object({
      ...v.entriesFromList(['id', 'agent', 'action', 'run'], v.string()),
      parcel: whole(),
      sender: v.optional(v.string()),
      delay: v.tuple([v.number(), v.number()]),
      input: v.optional(bytes()),
    }),
  ),
  next: v.optional(v.tuple([v.string(), whole()])),
});

/** How many messages are held back, and the unit and date of the oldest. */
export const heldState = v.object({ backlog: whole(), unit: name, since: whole() });

/** The bytes that a peer may still add to its backlog, and to the store. Either may be negative. */
export const linkRoom = v.object({ backlog: v.number(), storage: v.number() });
export type LinkRoom = v.InferOutput<typeof linkRoom>;

export const backlogsState = v.object({
  /** The peers that are held back, or nearly. With `isStored`, that is for all they have stored. */
  links: v.array(v.object({ peer: v.string(), bytes: whole(), isStored: v.boolean() })),
  /** The largest sender. It `isLarge` if it has more than is still free. `agent` is empty if no single one has most. */
  sender: v.optional(
    v.object({ action: v.string(), agent: v.string(), bytes: whole(), isLarge: v.boolean(), isHeld: v.boolean() }),
  ),
});
export type LargeBacklogs = v.InferOutput<typeof backlogsState>;

export const loss = v.object({
  to: home,
  kind: lossKind,
  count: whole(),
  /** The messages were sent between these dates. */
  since: whole(),
  until: whole(),
  /** The receiver of the first undelivered message. */
  receiver: v.optional(v.string()),
});
export type Loss = v.InferOutput<typeof loss>;

export const bounceSchema = v.strictObject({ reason: v.picklist(bounceReasons), from: home, to: v.optional(home) });
export type Bounce = v.InferOutput<typeof bounceSchema>;
