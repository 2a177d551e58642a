/** Commands, queries and replies of the workflow journal. */
import * as v from 'valibot';
import { maxNameLength, maxValueBytes } from '../../../protocols/store/machine/limits.ts';
import { bytes, integer, name, node, row, trace, whole } from '../../../protocols/store/machine/shapes.ts';

/** Maximum number of calls in one run: steps, sleeps, waits and child runs. */
export const maxCalls = 10_000;
/** Maximum number of workflows that one node can serve. Each version counts separately. */
const maxServed = 100;
/** Maximum length of a node's name, in characters. */
const maxNodeName = 80;
/** Kept short, because an unresponsive node keeps its runs for this long. */
const maxLeaseMs = 60_000;

/** The name of a call. It has room for a prefix, as in `event <name>` and `approval <name>`. */
const label = v.pipe(v.string(), v.minLength(1), v.maxLength(maxNameLength + 16));
const value = v.optional(bytes(maxValueBytes));
const call = whole(0, maxCalls - 1);

/** Entries that only the owner of a run may write. */
const written = v.variant('kind', [
  v.strictObject({ kind: v.picklist(['done', 'failed']), call, name: label, value, tries: v.optional(whole(1)) }),
  /** The call waits for an event or an approval. */
  v.strictObject({ kind: v.literal('waits'), call, name: label, value }),
  v.strictObject({ kind: v.picklist(['undone', 'notUndone']), call, name: label, value }),
  /** The workflow threw an error. Its completed steps are now undone. */
  v.strictObject({ kind: v.literal('failing'), value }),
  /** The owner releases the run because its code does not match the journal, or a step crashes every process. */
  v.strictObject({ kind: v.literal('refused'), value }),
  v.strictObject({ kind: v.literal('ended'), name: v.picklist(['done', 'failed', 'cancelled']), value }),
]);
export type Written = v.InferOutput<typeof written>;

const controls = ['signal', 'approve', 'cancel', 'pause', 'resume'] as const;

export const journalCommands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('journal.start'),
    id: name,
    workflow: name,
    input: bytes(maxValueBytes),
    /** For a child run: the id of the parent run, and the token of the parent's owner. */
    parent: v.optional(v.strictTuple([name, whole(1)])),
    trace: v.optional(trace),
  }),
  /**
   * Announces the workflows that this node serves, as [name, oldest version, latest version]. The node must repeat it
   * within `leaseMs`, or its runs move to other nodes.
   */
  v.strictObject({
    kind: v.literal('journal.attend'),
    /** A higher session number releases the runs that the node owned in earlier sessions. */
    session: v.strictTuple([whole(), whole()]),
    leaseMs: whole(100, maxLeaseMs),
    serves: v.pipe(v.array(v.strictTuple([name, whole(1), whole(1)])), v.maxLength(maxServed)),
    /** The node's display name. It is recorded because another process may later use the same node id. */
    name: v.optional(v.pipe(v.string(), v.maxLength(maxNodeName))),
  }),
  v.strictObject({ kind: v.literal('journal.leave') }),
  v.strictObject({
    kind: v.literal('journal.append'),
    id: name,
    token: whole(1),
    entries: v.pipe(v.array(written), v.minLength(1)),
  }),
  v.strictObject({
    kind: v.literal('journal.tell'),
    id: name,
    what: v.picklist(controls),
    name: v.optional(name),
    value,
  }),
]);

export const journalQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('journal.get'), id: name }),
  v.strictObject({ kind: v.literal('journal.read'), id: name, after: v.optional(whole()) }),
  v.strictObject({ kind: v.literal('journal.owned'), node, after: v.optional(whole()) }),
  v.strictObject({
    kind: v.literal('journal.list'),
    workflow: v.optional(name),
    open: v.optional(v.boolean()),
    after: v.optional(whole()),
  }),
  v.strictObject({ kind: v.literal('journal.defined') }),
]);

export type JournalCommand = v.InferOutput<typeof journalCommands>;
export type JournalQuery = v.InferOutput<typeof journalQueries>;
export type Serves = Extract<JournalCommand, { kind: 'journal.attend' }>['serves'];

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
  readonly value?: Uint8Array | undefined;
  readonly tries?: number | undefined;
}

export const entryRow = row({
  kind: v.picklist(kinds),
  at: v.number(),
  node: v.string(),
  name: v.optional(v.string()),
  call: v.optional(integer),
  value: v.optional(bytes()),
  tries: v.optional(integer),
});

// Replies to clients.

const states = ['waiting', 'running', 'paused', 'stuck', 'undoing', 'done', 'failed', 'cancelled'] as const;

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
  /** Each entry is [name, start time, question]. */
  waits: v.array(v.tuple([v.string(), v.number(), v.optional(bytes())])),
});
export type Head = v.InferOutput<typeof headSchema>;

/** Returns the topic that notifies a node of changes to the runs that it owns. */
export const nodeTopic = (of: string): string => `journal/node/${of}`;
/** Returns the topic that reports when a run changes its state or owner, or starts to wait. */
export const runTopic = (id: string): string => `journal/run/${id}`;
