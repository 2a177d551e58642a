/**
 * The rows of the journal. All rows of one run are adjacent: their keys begin with its number, and then with one of the
 * parts below. So a step changes one or two pages, and a run is dropped by deleting a range.
 */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { table } from '../../../../protocols/store/declare.ts';
import type { EntryKind } from '../commands.ts';
import type { Message, Route, Subscribed } from './message.ts';

/** The parts before `result` are needed only while the run is open. The head comes last, so it is deleted last. */
export const part = {
  child: 0,
  call: 1,
  wait: 2,
  label: 3,
  asked: 4,
  timeout: 5,
  undone: 6,
  result: 7,
  entry: 8,
  head: 9,
} as const;
type Part = typeof part;

const ofRuns = 'journal.run';

/** The fields of `entryRow`. A number in the place of the value is the size of a value in `results`. */
export type StoredEntry = readonly [
  kind: EntryKind,
  at: number,
  /** Undefined for the node that started the run. An id would be half of the row. */
  node: string | undefined,
  name: string | undefined,
  call: number | undefined,
  value: Uint8Array | number | undefined,
  tries: number | undefined,
  tookMs: number | undefined,
];

/** All parts of all runs. */
export const runRows = table<[run: number, part: number], Value>(ofRuns);
export const heads = table<[run: number, Part['head']], readonly Value[]>(ofRuns);
export const entries = table<[run: number, Part['entry'], index: number], StoredEntry>(ofRuns);
/** The values of `done` entries that an outline leaves out. */
export const results = table<[run: number, Part['result'], index: number], Uint8Array>(ofRuns);
export const children = table<[run: number, Part['child'], child: number]>(ofRuns);
/** `true` for a call that has ended, unless `Run.inOrder` covers it. For a call that waits, its entry, label and timeout. */
export const calls = table<
  [run: number, Part['call'], call: number],
  true | readonly [index: number, label: string, until?: number]
>(ofRuns);
/** The `waits` entries that are not answered yet. */
export const waits = table<[run: number, Part['wait'], index: number]>(ofRuns);
/** Those with a timeout, by its agreed time. */
export const timeouts = table<[run: number, Part['timeout'], at: number, index: number]>(ofRuns);
/** All of them by label. The value is the call. */
export const labels = table<[run: number, Part['label'], label: string, index: number], number>(ofRuns);
/** The labels of all approvals so far. The value is the index of the one wait that a name alone may answer, or -1. */
export const asked = table<[run: number, Part['asked'], label: string], number>(ofRuns);
export const undone = table<[run: number, Part['undone'], call: number]>(ofRuns);

// Mailboxes: what a run passes on when it continues as new. Their keys begin with `mailboxOf(run)`.

export const mail = { signal: 0, sender: 1, asked: 2 } as const;
type Mail = typeof mail;
const ofMailboxes = 'journal.mail';

export const mailRows = table<[mailbox: number, part: number], Value>(ofMailboxes);
/** Signals that arrived before the run waited for them. */
export const signals = table<
  [mailbox: number, Mail['signal'], label: string, turn: number],
  readonly [sender: NodeId, value: Uint8Array | undefined]
>(ofMailboxes);
/** How many of those signals each node has sent. */
export const senders = table<[mailbox: number, Mail['sender'], node: string], number>(ofMailboxes);
/** A Bloom filter of the labels of approvals. */
export const everAsked = table<[mailbox: number, Mail['asked'], block: number], readonly number[]>(ofMailboxes);

/** A Bloom filter of the ids of forgotten runs. */
export const usedIds = table<[block: number], readonly number[]>('journal.used');

// Indexes of runs. `Runs` derives them from the heads.

/** This and `bySubject` have only the runs that are not in the packed index (`isPacked`). */
export const numbers = table<[id: string], number>('journal.id');
/** The runs of the packed index that `needsPath`, because that index cannot find ids by their start. */
export const paths = table<[id: string]>('journal.path');
export const byWorkflow = table<[workflow: string, run: number]>('journal.workflow');
/** See `subjectOf`. */
export const bySubject = table<[subject: string, run: number]>('journal.subject');
/** The value is the workflow. */
export const open = table<[run: number], string>('journal.open');
/** See `isHalted` and `isOwed`. The value is the workflow. */
export const halted = table<[state: string, run: number], string>('journal.halted');
export const owned = table<[owner: string, token: number], number>('journal.owned');
/** Runs that no worker serves. `large` is 0 or 1. */
export const free = table<[workflow: string, large: number, version: number, run: number]>('journal.free');
/** See `lines.ts`. The second has the same runs by subject, or under `''` if they have none. */
export const lines = table<[workflow: string, version: number, place: number, run: number]>('journal.line');
export const places = table<[workflow: string, subject: string, place: number, run: number]>('journal.place');

/** The queue of each agent. The value is the number of the run, or `true` if that is its place. */
export const queued = table<[agent: string, place: number], number | true>('journal.queue');
/** See `inboxes.ts`. The value is the number of the run, or `true` if that is its position. */
export const inboxes = table<[agent: string, sender: string, position: number], number | true>('journal.inbox');
/** The kinds whose subjects take turns, as their hosts have last said with a message. */
export const kindsWithTurns = table<[kind: string]>('journal.turnKind');
/** See `fair-queue.ts`. The second has the same calls by subject, or under `''` if nobody may overtake them. */
export const turns = table<[agent: string, turn: number, run: number]>('journal.turn');
export const lanes = table<[agent: string, subject: string, turn: number, run: number]>('journal.lane');
/** The open runs of each agent that `queued` lacks under their numbers: its invitations, and some messages. */
export const beside = table<[agent: string, run: number]>('journal.beside');
/** The invitations that are neither parked nor stuck. They run beside the queue. */
export const ready = table<[agent: string, run: number]>('journal.ready');
/** See `holdings.ts`. */
export const holdings = table<[run: number, call: number], readonly [command: string, id: string]>('journal.holding');
export interface Doubt {
  readonly lock: string;
  readonly phase: 'unconfirmed' | 'yielded' | 'asked';
  /** Takes a lock again that was given up. */
  readonly command?: { readonly kind: string } | undefined;
}
/** See `doubts.ts`. */
export const doubts = table<[run: number, call: number], Doubt>('journal.doubt');
/** For a deleted agent whose runs are still being deleted: the highest of their numbers and places. */
export const dropped = table<[agent: string], number>('journal.dropped');
/** The number below which that deletion goes on. The packed index yields deleted runs for a while. */
export const dropping = table<[agent: string], number>('journal.dropping');
/** Set beside `dropped` if the agent has expired. Its calls are then not `spent`. */
export const droppedAsIdle = table<[agent: string]>('journal.droppedAsIdle');
/** The ids of a deleted agent's recent calls, so that a caller who sends one again does not bring the agent back. */
export const spent = table<[id: string]>('journal.spent');
/** The ids of the runs with a key that were deleted to make room. A digest is short, and names no user. */
export const usedKeys = table<[digest: string]>('journal.usedKey');

// Messages. See `features/messages/validator`.

/** A message with its route and its payer. */
export type Letter = {
  readonly message: Message | Subscribed;
  readonly route: Route;
  readonly node: NodeId;
  readonly name: string;
};

// Nodes that execute runs.

export const workers = table<[node: string], readonly Value[]>('journal.worker');
export type VersionRange = readonly [
  since: number,
  latest: number,
  keepMs: number | undefined,
  hasNamedKeys?: true | undefined,
  limit?: number | undefined,
  catalogStamp?: number | undefined,
  /** The agreed time since which the node has served the workflow. */
  offeredAt?: number | undefined,
];
export type Served = readonly [
  workflow: string,
  since: number,
  latest: number,
  keepMs?: number | undefined,
  hasNamedKeys?: true | undefined,
  limit?: number | undefined,
];
export const served = table<[node: string], readonly Served[]>('journal.serves');
/** See `catalogs.ts`. */
export type Catalog = {
  readonly edition: number;
  readonly pages: number;
  readonly stamp: number;
  /** The workflow after which the next renewal looks for ownerless runs. */
  readonly revisited: string;
};
export const catalogs = table<[node: NodeId], Catalog>('journal.catalog');
/** The offers in `served` and in the catalogs, by workflow. */
export const versionRanges = table<[workflow: string, node: NodeId], readonly VersionRange[]>('journal.offer');
/** How many runs count against a node's limit. Those with a token below `since` were assigned before it had one. */
export const loads = table<[workflow: string, node: NodeId, version: number], readonly [runs: number, since: number]>(
  'journal.load',
);
/** The slots that nodes have to spare, until they are promised to a node with too many runs. */
export const spare = table<[workflow: string, node: NodeId, since: number], readonly [latest: number, slots: number]>(
  'journal.spare',
);
