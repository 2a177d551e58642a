/** The commands and entries of the workflow journal. `query-schemas.ts` has its queries, and `replies.ts` its answers. */

import * as v from 'valibot';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import type { Cap } from '../../../base/reporting/caps.ts';
import { releaseSchema } from '../../../base/reporting/release.ts';
import type { Value } from '../../../base/value.ts';
import {
  bytes,
  integer,
  maxNameLength,
  maxValueBytes,
  name,
  node,
  row,
  since,
  trace,
  whole,
} from '../../../protocols/store/declare.ts';
import {
  bytesOfMessages,
  type Committed,
  chainLimits,
  dependent,
  homeName,
  inChain,
  keptKeys,
  outgoing,
  sends,
  terms,
} from './rows/message.ts';
import { workerCommands } from './worker-commands.ts';

/**
 * Steps, sleeps, waits and children of one run. One more fails the run.
 * @limit Workflows
 */
export const maxCalls = 1_000_000;
export const callsCap: Cap = {
  what: 'the steps of a run',
  most: maxCalls,
  advice: 'Deploy code that goes on with `flow.continueAsNew`, or that moves steps into `flow.child`.',
};

/** A repeated cancel or resume takes a run from its owner if nothing was written for this long. Equals the lease. */
export const silentMs = 10_000;

const cleanupSuffix = '.$onDelete';
/** Returns the workflow that runs the `onDelete` of a kind (`cleanups.ts`). */
export const cleanupOf = (kind: string): string => kind + cleanupSuffix;
export const isCleanup = (workflow: string): boolean => workflow.endsWith(cleanupSuffix);
/** Maximum size of the entries in one command, in bytes. The rest of the command is reserved for names. */
export const maxBatchBytes = 40 * 1024;
/** Each entry may take several rows. No release sends more than 40 at once. */
const maxBatchEntries = 128;
/** An answer or an event that saves the owner a read brings no larger value, because the validators keep those. */
export const maxToldBytes = 4_096;
/** A head lists this many waits. */
export const maxWaitsShown = 16;
/** So many of the longest ids fit into a query. */
export const maxActivities = 50;
/** The most events that a run can pass on unread when it continues as new. */
export const maxUnread = 128;
/** The most children that a run names when it is parked. */
export const maxAwaited = 32;
/** A parked run looks this often for the end of a child that might not wake it. Milliseconds. */
export const pollMs = 60_000;
/** The retention that never ends. */
export const forEver = Number.MAX_SAFE_INTEGER;

/** The name of a call. It has room for a prefix, as in `event <name>` and `approval <name>`. */
export const label = v.pipe(v.string(), v.minLength(1), v.maxLength(maxNameLength + 16));
const value = v.optional(bytes(maxValueBytes));
export const call = whole(0, maxCalls - 1);
const none = v.optional(v.undefined());
const tookMs = v.optional(whole());
export const flag = v.optional(v.literal(true));
/** The release of the application whose code has written this. */
const release = since(10, v.optional(releaseSchema));
const sent = since(9, v.optional(sends));
/** The run is a message that has not begun, and lets the calls of other senders pass (`rows/inboxes.ts`). */
const stepsAside = since(9, flag);

/** The limits that the run's definition sets for its chain. */
const limits = since(10, v.optional(chainLimits));

export interface Kinded {
  readonly kind: string;
}

/** The call waits for an event, an approval or the result of `message`. The validators fail it after `timeoutMs`. */
const waits = v.strictObject({
  kind: v.literal('waits'),
  call,
  name: label,
  value,
  timeoutMs: v.optional(whole(0, 2 ** 48)),
  message: since(9, v.optional(outgoing)),
});

/** The backoff of a step or a message doubles up to this, unless it begins higher. Milliseconds. */
export const longestBackoffMs = 60_000;
/**
 * The `retries` of `retryMessages`. Each try is a run of its own. More are refused with `INVALID_ARGUMENT`.
 * @limit Agents
 */
export const maxMessageRetries = 1_000;
/** How a failed message is tried again. `reused` and `keys` are as in `journal.rerun`. */
const retry = v.strictObject({
  retries: whole(0, maxMessageRetries),
  backoffMs: whole(1, 2 ** 40),
  reused: whole(0, maxCalls),
  keys: keptKeys,
});
export type Retry = v.InferOutput<typeof retry>;

/** The other entries that only the owner of a run may write. */
const written = v.variant('kind', [
  v.strictObject({
    kind: v.picklist(['done', 'failed']),
    call,
    name: label,
    value,
    tries: v.optional(whole(1)),
    tookMs,
    /** The time of the entry, if the code has received the outcome already. */
    at: since(7, v.optional(whole(1, 2 ** 48))),
    /** The call whose holding is freed, even if this entry is a duplicate (`holdings.ts`). */
    frees: since(8, v.optional(call)),
    /** The call is a `flow.send` of this message. */
    message: since(9, v.optional(outgoing)),
  }),
  v.strictObject({
    kind: v.literal('ended'),
    name: v.picklist(['done', 'failed', 'cancelled']),
    value,
    sends: sent,
    retry: since(10, v.optional(retry)),
  }),
  v.strictObject({ kind: v.picklist(['undone', 'notUndone']), call, name: label, value, tookMs }),
  // Notes: see `isNote`.
  v.strictObject({ kind: v.literal('began'), call: v.optional(call), name: v.optional(label), value }),
  v.strictObject({ kind: v.literal('retrying'), call, name: label, tries: whole(), value }),
  v.strictObject({ kind: v.literal('idle'), value: none }),
  /** The owner hands the run over: to the node `to` if that serves it, and else preferably to any other. */
  v.strictObject({
    kind: v.literal('left'),
    to: v.optional(node),
    stepsAside,
    value: none,
    /** With a journal of this `length`, the run only waits: for signals, this agreed time and these runs. */
    parks: since(
      7,
      v.optional(
        v.strictObject({ length: whole(), until: whole(), children: v.pipe(v.array(name), v.maxLength(maxAwaited)) }),
      ),
    ),
  }),
  /**
   * The id goes on as a fresh run with this input. That gets the events in the `done` entries at the indexes `unread`,
   * and then the buffered ones.
   */
  v.strictObject({
    kind: v.literal('continued'),
    value: bytes(maxValueBytes),
    unread: v.pipe(v.array(whole()), v.maxLength(maxUnread)),
    sends: sent,
  }),
  /** The workflow threw an error. Its completed steps are now undone. */
  v.strictObject({ kind: v.literal('failing'), value }),
  /**
   * The owner releases the run because it cannot continue it. With `holds`, it has results that found no room, so it
   * should get the run back.
   */
  v.strictObject({ kind: v.literal('refused'), value, holds: flag, stepsAside }),
]);

/** What an entry brings to a part of the journal (`rows/part.ts`). The run's owner passes it on without reading it. */
export type ForPart = {
  readonly fields: Readonly<Record<string, Value>>;
  /** An upper bound of the size of the fields. */
  readonly bytes: number;
  /** The part may react by adding entries to the journal, which the owner must then read. */
  readonly mayAddEntries?: boolean;
};

export type Written =
  | v.InferOutput<typeof written>
  | (v.InferOutput<typeof waits> & { readonly forPart?: ForPart })
  /** Stands for a part's own entry, whose real kind is among its fields. It adds nothing to the journal. */
  | { readonly kind: 'ofPart'; readonly value?: Uint8Array | undefined; readonly forPart: ForPart };

export const forPartIn = (entry: Written): ForPart | undefined => ('forPart' in entry ? entry.forPart : undefined);

/** Returns an entry as the validators expect it. */
export function asSent(entry: Written): Value {
  if (!('forPart' in entry)) return entry;
  const { forPart, ...own } = entry;
  return { ...own, ...forPart?.fields };
}

/** The entries with which a run is undone, released or ended. There is always room for them. */
const lastKinds: ReadonlySet<string> = new Set(['failing', 'undone', 'notUndone', 'refused', 'left', 'ended']);

/** A note tells the next owner what this one was doing. It changes nothing else. */
export const isNote = ({ kind }: { readonly kind: string }): boolean =>
  kind === 'began' || kind === 'retrying' || kind === 'idle';

export const patchPrefix = 'patch ';

/** Returns whether an entry records that the run has taken the new path of a patch (`run/core/patches.ts`). */
export const isPatchNote = ({ kind, call, name }: Entry): boolean =>
  kind === 'began' && call === undefined && name?.startsWith(patchPrefix) === true;

export const beginningNote = 'beginning';

/** Returns whether an entry has the date at which the run's code began (`run/core/beginning.ts`). */
export const isBeginningNote = ({ kind, call, name }: Entry): boolean =>
  kind === 'began' && call === undefined && name === beginningNote;

export const keysNote = 'keys';
/** Names the calls of a failed run that have no entry of their own. */
export const unendedNote = 'unended';

/** Returns whether an entry has the keys that a run keeps (`run/core/kept-keys.ts`). It is then the second. */
export const isKeysNote = ({ kind, call, name }: Entry): boolean =>
  kind === 'began' && call === undefined && name === keysNote;

/** Returns the messages that an entry carries, if it has any. */
export function messagesIn(entry: Written): readonly Committed[] | undefined {
  if ('sends' in entry) return typeof entry.sends === 'number' ? [] : entry.sends;
  return 'message' in entry && entry.message !== undefined ? [entry.message] : undefined;
}

/** Returns whether an entry sends messages, or concerns a part. Such an entry waits for room. */
export const involvesOthers = (entry: Written): boolean => messagesIn(entry) !== undefined || 'forPart' in entry;

/** Returns false for an entry that only writes other rows. */
export const isJournaled = ({ kind }: Written): boolean => kind !== 'ofPart';

/** Returns an upper bound of the size of an entry's value, its messages and what it has for a part. */
export function bytesOfEntry(entry: Written): number {
  const messages = messagesIn(entry);
  return (
    (entry.value?.length ?? 0) +
    (('retry' in entry && entry.retry?.keys?.length) || 0) +
    (messages === undefined ? 0 : bytesOfMessages(messages)) +
    (forPartIn(entry)?.bytes ?? 0)
  );
}

/** Returns whether an entry is stored even if the storage is full. */
export const alwaysFits = (entry: Written): boolean =>
  messagesIn(entry) === undefined &&
  (lastKinds.has(entry.kind) ||
    (isNote(entry) && entry.value === undefined) ||
    ('frees' in entry && (entry.value?.length ?? 0) <= 1));

/** The most names with which a cycle is described. */
export const maxCycleNames = 24;

const controls = ['signal', 'approve', 'cancel', 'pause', 'resume', 'undo'] as const;
export type Control = (typeof controls)[number];

/** How a durable call has ended that has used no step. */
const briefEnd = v.strictObject({ state: v.picklist(['done', 'failed']), value, sends: sent });
export type BriefEnd = v.InferOutput<typeof briefEnd>;

/** The most waiting calls that end together with the one before them. */
export const maxFollowers = 64;

/** `number` is that of the run. With `commits`, the save that comes with the command has changes of this call. */
const follower = v.strictObject({ number: whole(1), ...briefEnd.entries, commits: flag });
export type Follower = v.InferOutput<typeof follower>;
export const followers = since(10, v.optional(v.pipe(v.array(follower), v.maxLength(maxFollowers))));

const appendCommand = (entry: v.GenericSchema<unknown, Written>) =>
  v.strictObject({
    kind: v.literal('journal.append'),
    id: name,
    token: whole(1),
    entries: v.pipe(v.array(entry), v.minLength(1), v.maxLength(maxBatchEntries)),
    /** The append comes with a save of the run's agent, so it is refused if the run is being undone. */
    commits: since(7, flag),
    /** If this ends a durable call, the answer brings the agent's next one in the place of an event. */
    claim: since(9, flag),
    terms: since(9, v.optional(terms)),
    limits,
    /** With `claim`: the answer also shows up to this many calls behind the next one (`preview.ts`). */
    preview: since(10, v.optional(whole(1, maxFollowers))),
    /** The waiting calls that end after this one, all or none (`followers.ts`). */
    followers,
    release,
  });

const addsInvitee = since(9, v.literal('invitees.add'));

export const startCommand = v.strictObject({
  kind: v.literal('journal.start'),
  id: name,
  workflow: name,
  input: bytes(maxValueBytes),
  /** For a child run: the id of the parent run, and the token of the parent's owner. */
  parent: v.optional(v.strictTuple([name, whole(1)])),
  trace: v.optional(trace),
  /** Allows the start of the reserved workflow. */
  bulk: since(10, flag),
  subject: since(7, v.optional(name)),
  chain: inChain,
  limits,
  /** A run of the subject sends this, so its limits do not refuse it. */
  hasBegun: since(8, flag),
  /** That run, unless it sends this from an undo. */
  cause: since(9, v.optional(name)),
  /** How long ago a subject's call has reached its agent's host. */
  waitedMs: since(9, v.optional(whole())),
  /** A revocation that came during that wait refuses the call. */
  isRevocable: since(9, flag),
  /** The library made the id up, so it will not be used again. */
  generated: flag,
  /** For an action: the retention of its kind. */
  keepMs: since(9, v.optional(whole(1))),
  /** The work in another home that may send this start again, and the name of this group's home. */
  keptFor: since(9, v.optional(v.strictObject({ dependent, home: homeName }))),
  /** The parent may undo this child after it has ended. */
  undoable: flag,
  /** For the child of a rerun. */
  keys: keptKeys,
  /** If the sender gets the run, the answer says so in the place of an event. It wins a tie with other nodes. */
  claim: flag,
  /** For an action: its agent, the token with which the sender holds that, and the version of its code. */
  agent: since(7, v.optional(v.strictTuple([name, whole(1), whole(1)]))),
  /** For an action: the keys of its steps come from their names. */
  namedKeys: since(8, flag),
  /** For an action with a subject: it may overtake the calls of other subjects (`fair-queue.ts`). */
  takesTurns: since(8, flag),
  /** For an action whose code has begun already: the date that the code was told. */
  at: since(9, v.optional(whole(1))),
  /** For an invitation: an agent with a tombstone answers it too. */
  evenIfDeleted: since(10, flag),
  /** For an invitation: the command that checks it, and has the run cancelled once nobody needs its answer. */
  attends: since(
    8,
    v.optional(v.looseObject({ kind: v.union([v.picklist(['proposals.attend', 'auction.attend']), addsInvitee]) })),
  ),
});

/** The most calls in one `journal.record` or `journal.queue`. */
export const maxRecorded = 32;

/** Stores durable calls that have ended without a step, all or none. The answer is the agreed date. */
export const recordCommand = v.strictObject({
  kind: since(9, v.literal('journal.record')),
  calls: v.pipe(
    v.array(v.strictObject({ start: startCommand, ...briefEnd.entries, release })),
    v.minLength(1),
    v.maxLength(maxRecorded),
  ),
});

/** Starts durable calls without a subject in this order, all or none. The answer lists the answers to their starts. */
const queueCommand = v.strictObject({
  kind: since(10, v.literal('journal.queue')),
  calls: v.pipe(v.array(v.strictObject({ start: startCommand })), v.minLength(1), v.maxLength(maxRecorded)),
});

/** Begins a wait that takes something with `command`. The answer is the length of the journal. */
const holdCommand = (kind: v.GenericSchema<string>) =>
  v.strictObject({
    kind: since(8, v.literal('journal.hold')),
    id: name,
    token: whole(1),
    call,
    name: label,
    timeoutMs: v.optional(whole(0, 2 ** 48)),
    command: v.looseObject({ kind, id: name }),
  });

/** The most frequent commands come first, because the variants are tried in order. */
const otherCommands = v.variant('kind', [
  startCommand,
  recordCommand,
  queueCommand,
  /** Starts the run `as` with the input of the run `id`, and with the outcomes of its first `reused` calls. */
  v.strictObject({
    kind: v.literal('journal.rerun'),
    id: name,
    as: name,
    reused: whole(0, maxCalls),
    version: v.optional(whole(1)),
    generated: flag,
    /** The new run takes the place of the original, which has failed. `as` is then `id`. */
    resumes: since(8, flag),
    keys: keptKeys,
  }),
  ...workerCommands.options,
  v.strictObject({
    kind: v.literal('journal.tell'),
    id: name,
    what: v.picklist(controls),
    name: v.optional(name),
    value,
    /** With `resume`: the sender has code that fits the run, so a workflow's run goes to it. */
    takes: since(8, flag),
    /** With `cancel`: all work of the run's subject ends, so a one-way message stays owed. */
    withSubject: since(10, flag),
    /** Who sends a signal. */
    subject: since(8, v.optional(name)),
    /** A run of the subject sends this, so its limits do not refuse it. */
    hasBegun: since(8, flag),
  }),
  /** Cancels a run only if it has never had an owner, and is not a message. Answers whether it did. */
  v.strictObject({ kind: since(8, v.literal('journal.withdraw')), id: name }),
  v.strictObject({ kind: v.literal('journal.delete'), id: name }),
  /** The record of this agent has changed hands. `how` is what has become of its former holder. */
  v.strictObject({ kind: since(7, v.literal('journal.follow')), agent: name, how: v.picklist(['lost', 'left']) }),
  /** Deletes all runs of an agent. With `hasExpired`, their ids can be used again at once. */
  v.strictObject({ kind: since(7, v.literal('journal.drop')), agent: name, hasExpired: since(11, flag) }),
]);

/** Returns the schema of the journal's commands, with what its parts add. The type describes only the journal's own. */
export function commandsWith(added: {
  readonly commands: v.VariantOptions<'kind'>;
  readonly entries: v.VariantOptions<'kind'>;
  readonly waitFields: v.ObjectEntries;
  readonly holdings: readonly { readonly take: string; readonly since: number }[];
}): v.GenericSchema<unknown, JournalCommand> {
  const wait = v.strictObject({ ...waits.entries, ...added.waitFields });
  const entry: v.GenericSchema = v.variant('kind', [...written.options, wait, ...added.entries]);
  const append = appendCommand(entry as v.GenericSchema<unknown, Written>);
  const hold = holdCommand(v.union(added.holdings.map((one) => since(one.since, v.literal(one.take)))));
  const all: v.GenericSchema = v.variant('kind', [append, ...otherCommands.options, hold, ...added.commands]);
  return all as v.GenericSchema<unknown, JournalCommand>;
}

export const states = ['waiting', 'running', 'paused', 'stuck', 'undoing', 'done', 'failed', 'cancelled'] as const;

export type JournalCommand = v.InferOutput<
  ReturnType<typeof appendCommand | typeof holdCommand> | typeof otherCommands
>;
/** Time until the runs of an unresponsive node move to another node. Locks use the same default. */
export const workerLeaseMs = 10_000;

const kinds = [
  'started',
  'taken',
  'lost',
  'left',
  'done',
  'failed',
  'waits',
  'cancel',
  'pause',
  'resume',
  'failing',
  'undone',
  'notUndone',
  'refused',
  'ended',
  'began',
  'retrying',
  'idle',
  'continued',
] as const;
export type EntryKind = (typeof kinds)[number];

/** One entry of a journal. */
export interface Entry {
  readonly kind: EntryKind;
  /** Agreed time. */
  readonly at: number;
  /** The writer. For `taken` it is the new owner, and for `lost` and `left` the previous owner. */
  readonly node: string;
  /** The name of the call. For `taken`, `lost` and `left` it is the node's name, and for `started` the trace. */
  readonly name?: string | undefined;
  readonly call?: number | undefined;
  /** In an outline, a number stands for a value of that many bytes. */
  readonly value?: Uint8Array | number | undefined;
  readonly tries?: number | undefined;
  /** How long the step or undo took. */
  readonly tookMs?: number | undefined;
}

/** An entry with its value, and not with the size of that. A wait may have its timeout. */
export type WholeEntry = Entry & { readonly value?: Uint8Array | undefined; readonly timeoutMs?: number | undefined };

/** Returns the entry that an owner's write becomes. Naming the fields is much faster than spreading them. */
export function entryOf(written: Written, time: number, node: string): WholeEntry {
  const { kind, at = time, name, call, value, tries, tookMs, timeoutMs } = written as Omit<WholeEntry, 'node'>;
  return { kind, at, node, name, call, value, tries, tookMs, timeoutMs };
}

/** Returns whether these bytes only refer to a value. */
export const isLargeValue = (value: Uint8Array | undefined): boolean =>
  value !== undefined && referenceIn(value) !== undefined;

const entryFields = row({
  kind: v.picklist(kinds),
  at: v.number(),
  node: v.string(),
  name: v.optional(v.string()),
  call: v.optional(integer),
  value: v.optional(v.union([bytes(), integer])),
  tries: v.optional(integer),
  tookMs: v.optional(integer),
});
/** Only an answer with `details` has the last field. */
export const entryRow = {
  ...entryFields,
  schema: v.pipe(
    v.custom<readonly unknown[]>(Array.isArray),
    v.transform((fields): readonly unknown[] => (fields.length === 7 ? [...fields, undefined] : fields)),
    entryFields.schema,
  ),
};

/** Returns the name under which a node owns the runs of its agents. They do not depend on its lease as a worker. */
export const asHost = (node: string): string => `${node}/agents`;
/** Returns the topic that notifies a node of changes to the runs that it owns. */
export const nodeTopic = (of: string): string => `journal/node/${of}`;
/** Returns the topic that reports the end of a worker's rest. */
export const restTopic = (of: string): string => `journal/rest/${of}`;
/** The topic that reports when any run gets stuck. */
export const stuckTopic = 'journal/stuck';
/** Returns the topic that reports when a run changes its state or owner, or starts to wait. */
export const runTopic = (id: string): string => `journal/run/${id}`;
