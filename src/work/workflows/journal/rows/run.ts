/** The head of a run: what the journal must know about it without reading its entries. */

import { agentInIds } from '../../../../base/access/owned-ids.ts';
import type { Dependent } from '../../../../base/dependent.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import {
  type Payer,
  type RowContext,
  type RowReader,
  shareOf,
  storeRules,
} from '../../../../protocols/store/declare.ts';
import { asHost } from '../commands.ts';
import type { Head } from '../replies.ts';
import type { Sender } from './message.ts';
import { findUnder, hashOf } from './packed-index.ts';
import { heads, numbers, owned, part } from './tables.ts';

export interface Run {
  /** Higher than the number of every earlier run. */
  readonly number: number;
  readonly id: string;
  readonly workflow: string;
  /** The node that started the run. */
  readonly starter: NodeId;
  /** The number of the run that started this one as a child. It matters only while that run is open. */
  readonly parent: number | undefined;
  /** For a run that has continued as new, the start of the first. */
  readonly startedAt: number;
  /** The workflow version, fixed by the first step. It is 0 while the run has neither steps nor an owner. */
  version: number;
  /** The fencing token of the latest owner; 0 until a node has taken the run. */
  token: number;
  owner: NodeId | undefined;
  /** The number of entries. */
  length: number;
  /** The agreed date of the last entry. */
  lastAt: number;
  /** The agreed date at which the run was last taken or resumed. */
  runningSince: number;
  /** The index of the last `taken` entry. */
  taken: number | undefined;
  /** How many calls have ended. */
  settled: number;
  /** The calls below this number ended in the order of their numbers, and need no row that says so. */
  inOrder: number;
  /** How many calls wait for a signal or an approval. */
  waiting: number;
  /** How many signals were ever buffered. */
  signalled: number;
  isPaused: boolean;
  /** Not every node can execute the run (`large-runs.ts`): for its values, its length, or its keys. */
  isLarge: boolean;
  /** The index of the `refused` entry, while the run is stuck. */
  refusal: number | undefined;
  /** A former owner that holds results which found no room. */
  holder: NodeId | undefined;
  /** Why the completed steps are being undone, if they are. */
  undoing: 'failed' | 'cancelled' | undefined;
  /** The node that cancelled the run, or reported its failure. */
  undoneBy: NodeId | undefined;
  /** While the children are being cancelled: the number of the last one that was, or 0. */
  cancelledUpTo: number | undefined;
  ended: 'done' | 'failed' | 'cancelled' | undefined;
  /** The retention that the last owner's definition chose, if any. */
  keepMs: number | undefined;
  /** A durable call whose key no caller has chosen. Its `isGenerated` is always set. */
  isKeyless: boolean;
  /** When the retention of an ended run ends. */
  expiresAt: number | undefined;
  /** The retention has ended, but somebody may still need the result. */
  isOverdue: boolean;
  /** No command or query finds the run any more. Its rows are being deleted. */
  isForgotten: boolean;
  /** How many of the entries are notes. */
  notes: number;
  /** The library made the id up, so nobody needs to remember it. */
  isGenerated: boolean;
  /** An earlier run may have had this id. */
  isReused: boolean;
  /** The keys of the run's steps contain its number, to set them apart from those of an earlier run with this id. */
  isMarked: boolean;
  /** The parent may undo this run after it has ended. */
  isUndoable: boolean;
  /** How often the run has continued as new. */
  continued: number;
  /** The digest of the first input, if the run has continued as new. */
  firstInput: string | undefined;
  /** The key of the run's mailbox, if that has or had rows. */
  mailbox: number | undefined;
  /** How many unread events were put back into the mailbox. */
  returned: number;
  /** The lowest call whose outcome no rerun may use, because it was undone or is not stored. */
  spoiled: number | undefined;
  /** For a rerun: the number and id of the original, and the number of calls whose outcomes it takes from there. */
  source: number | undefined;
  rerunOf: string | undefined;
  reused: number;
  /** The index of the original's next entry, while a rerun copies its outcomes. */
  copying: number | undefined;
  /** For an original: the id of its latest rerun, and how many reruns are still copying. */
  rerunAs: string | undefined;
  copiers: number;
  /** For a rerun: the copying has passed an entry that is not reused. Later failures may be due to that. */
  hasDiverged: boolean;
  /** The agreed time at which the run's waits are next checked for timeouts. */
  timeoutAt: number | undefined;
  /** For an action (`owners.ts`): its agent, and the token of the record that its latest owner held. */
  agent: string | undefined;
  hold: number | undefined;
  parkedUntil: number | undefined;
  /** The date that `parkedUntil` stands for, if that differs from it. */
  parkedDate: number | undefined;
  /** For a workflow that an action has started, also through others: the agent with which it is deleted. */
  forAgent: string | undefined;
  /** The user for whom the run works. */
  subject: string | undefined;
  /** The keys of the run's steps come from their names. It is fixed before the run has its first owner. */
  hasNamedKeys: boolean;
  /** How many rows it has in `holdings`. */
  holdings: number;
  /** The run answers an invitation or a round. It changes no state, so it need not wait in its agent's queue. */
  isBeside: boolean;
  /** Its place among the calls of its agent, while subjects take turns there (`fair-queue.ts`). */
  turn: number | undefined;
  /** It gets no owner, because one of its locks is in doubt (`doubts.ts`). */
  isSuspended: boolean;
  /** The workers that serve it are full (`lines.ts`). */
  isInLine: boolean;
  /** Its place in that line, or that of a message in its agent's queue (`inboxes.ts`). */
  place: number | undefined;
  /** For the run of a message: who has sent that, and the name of this home if the sender's is another. */
  sender: Sender | undefined;
  home: string | undefined;
  /** The work in another home for which the run is kept (`dependents.ts`). `home` is then set too. */
  dependent: Dependent | undefined;
  /** A message that was cancelled with all work of its subject, and not by somebody who named it. */
  isEndedWithSubject: boolean;
  /** For such a message that was still delayed, for its reruns, and for a retry: the date at which its delay ends. */
  dueDate: number | undefined;
  /** For the retry of a message: the number of the first try, whose position it has in its sender's inbox. */
  firstTry: number | undefined;
  /** It has the subject of a link, but a step on this side has started it. */
  isFollowUp: boolean;
  /** The application's release that has executed the run. */
  release: string | undefined;
  /** The head as it was read, with the changes of features. Each finds its own fields there (`fields.ts`). */
  ofFeatures: readonly Value[];
}

export function newRun(given: Pick<Run, 'number' | 'id' | 'workflow' | 'starter' | 'parent' | 'startedAt'>): Run {
  const run = unpackRun(given.number, [given.id, given.workflow, given.starter, given.startedAt]);
  return Object.assign(run, { parent: given.parent });
}

// Packing and unpacking name each field, because a loop would be the slowest part of a step. A position never changes.

/** A position that belongs to a feature. So do all behind the last that is listed here. */
const _ = undefined;

// biome-ignore format: a table
export const coreFieldsOf = (run: Run): Value[] => [
  run.id, run.workflow, run.starter, run.startedAt, run.version, run.token, run.owner === run.starter || run.owner,
  run.length, run.lastAt, run.runningSince, run.taken, run.settled, run.inOrder, run.isGenerated,
  run.ended, run.expiresAt, run.keepMs, run.parent, run.notes, run.waiting, run.signalled,
  run.isPaused, run.isLarge, run.refusal, run.holder, run.undoing, run.undoneBy, run.cancelledUpTo,
  run.isOverdue, run.isForgotten, run.isReused, run.isMarked, run.isUndoable, run.continued, run.firstInput,
  run.mailbox, run.returned, run.spoiled, run.source, run.rerunOf, run.reused, run.copying,
  run.rerunAs, run.copiers, run.hasDiverged, run.timeoutAt, run.agent, run.hold, run.parkedUntil, run.forAgent,
  run.subject, run.hasNamedKeys, run.holdings, run.isBeside, run.turn, run.isSuspended, run.parkedDate, run.isKeyless,
  run.isInLine, run.place, _, run.sender, run.home, _, _, run.dependent,
  _, _, run.isEndedWithSubject, run.dueDate, run.isFollowUp, run.release,
  _, _, _, _, _, _, _, _, _, _, _, run.firstTry,
];

// biome-ignore format: a table
export const unpackRun = (number: number, at: readonly Value[]): Run => ({
  number,
  id: at[0], workflow: at[1], starter: at[2], startedAt: at[3], version: at[4] ?? 0,
  token: at[5] ?? 0, owner: at[6] === true ? at[2] : at[6], length: at[7] ?? 0, lastAt: at[8] ?? 0,
  runningSince: at[9] ?? 0, taken: at[10], settled: at[11] ?? 0, inOrder: at[12] ?? 0, isGenerated: at[13] ?? false,
  ended: at[14], expiresAt: at[15], keepMs: at[16], parent: at[17], notes: at[18] ?? 0, waiting: at[19] ?? 0,
  signalled: at[20] ?? 0, isPaused: at[21] ?? false, isLarge: at[22] ?? false, refusal: at[23], holder: at[24],
  undoing: at[25], undoneBy: at[26], cancelledUpTo: at[27], isOverdue: at[28] ?? false, isForgotten: at[29] ?? false,
  isReused: at[30] ?? false, isMarked: at[31] ?? false, isUndoable: at[32] ?? false, continued: at[33] ?? 0,
  firstInput: at[34], mailbox: at[35], returned: at[36] ?? 0, spoiled: at[37], source: at[38], rerunOf: at[39],
  reused: at[40] ?? 0, copying: at[41], rerunAs: at[42], copiers: at[43] ?? 0, hasDiverged: at[44] ?? false,
  timeoutAt: at[45], agent: at[46], hold: at[47], parkedUntil: at[48], forAgent: at[49], subject: at[50],
  hasNamedKeys: at[51] ?? false, holdings: at[52] ?? 0, isBeside: at[53] ?? false, turn: at[54],
  isSuspended: at[55] ?? false, parkedDate: at[56], isKeyless: at[57] ?? false, isInLine: at[58] ?? false,
  place: at[59], sender: at[61], home: at[62], dependent: at[65], isEndedWithSubject: at[68] ?? false,
  dueDate: at[69], isFollowUp: at[70] ?? false, release: at[71], firstTry: at[83],
  ofFeatures: at,
}) as Run;

/** Returns whether two packed rows or keys have the same fields. */
export const isSame = (a: readonly Value[] | undefined, b: readonly Value[] | undefined): boolean =>
  a === undefined || b === undefined ? a === b : a.length === b.length && a.every((item, at) => item === b[at]);

export function readRun(rows: RowReader, number: number): Run | undefined {
  const stored = rows.get(heads, [number, part.head]);
  return stored && unpackRun(number, stored);
}

/** Returns the number of the durable call that a host has under this token. It costs less than a lookup by id. */
export const hostedUnder = (rows: RowReader, host: string, token: unknown): number | undefined =>
  Number.isSafeInteger(token) ? rows.get(owned, [asHost(host), token as number]) : undefined;

export function findRun(rows: RowReader, id: string, likely?: number): Run | undefined {
  return findWith(rows, id, likely, (number) => {
    const run = readRun(rows, number);
    return run?.id === id && !run.isForgotten ? run : undefined;
  });
}

/** Returns the first run that `check` gives for the `likely` number, or one that the indexes have under this id. */
export function findWith(
  rows: RowReader,
  id: string,
  likely: number | undefined,
  check: (number: number) => Run | undefined,
): Run | undefined {
  const found =
    (likely === undefined ? undefined : check(likely)) ?? findUnder(rows, hashInIndex(indexedBy.id, id), check);
  if (found !== undefined) return found;
  const number = rows.get(numbers, [id]);
  return number === undefined ? undefined : check(number);
}

/** Runs in these states are few among many, and wait for a person. So they have an index. */
export const isHalted = (state: Head['state'] | undefined): state is 'waiting' | 'paused' | 'stuck' =>
  state === 'waiting' || state === 'paused' || state === 'stuck';

export const isKeptFailure = ({ ended, isForgotten }: Run): boolean => ended === 'failed' && !isForgotten;

export const isOneWay = ({ sender }: Run): boolean => sender !== undefined && sender.call === undefined;

/**
 * A one-way message is *owed* if it has failed, or was ended with its subject's work. Its sender counts on it and hears
 * nothing, so it is kept and indexed until it is rerun or deleted.
 */
export function isOwed(run: Run): boolean {
  const hadNoEffect = run.ended === 'failed' || (run.ended === 'cancelled' && run.isEndedWithSubject);
  return hadNoEffect && isOneWay(run) && run.rerunAs === undefined && !run.isForgotten;
}

/** Returns whether the input of a run is a message as it was sent, which its host has yet to check. */
export const hasSentInput = ({ sender, continued }: Run): boolean => sender !== undefined && continued === 0;

/** The question of a round is a message too, but it waits for no other. */
export const hasInbox = ({ sender, isBeside }: Run): boolean => sender !== undefined && !isBeside;

/**
 * Returns whether an open message waits behind an earlier one of its sender, or has stepped aside. A question has no
 * place in a queue, and counts as outside until a host has begun it and so has fixed its version.
 */
export const isOutOfQueue = ({ sender, isBeside, version, place }: Run): boolean =>
  sender !== undefined && (isBeside ? version === 0 : place === undefined);

/** A message that waits for a date holds up no other, unless it is a retry that keeps its sender's order. */
export const hasOwnInbox = ({ dueDate, firstTry }: Run): boolean => dueDate !== undefined && firstTry === undefined;

/** Returns the key of a message's inbox. */
export const inboxOf = (run: Run): [agent: string, sender: string] => [
  run.agent as string,
  hasOwnInbox(run) ? run.id : ((run.sender?.agent ?? run.sender?.run) as string),
];

/** Returns the key of a message's row in its inbox. */
export const keyInInbox = (run: Run): [agent: string, sender: string, position: number] => [
  ...inboxOf(run),
  run.firstTry ?? run.number,
];

/** Returns the key of the run's mailbox, for writing to it. */
export function mailboxOf(run: Run): number {
  run.mailbox ??= run.number;
  return run.mailbox;
}

/** Returns whether a run has ended in a way that its parent can take back. It keeps all its rows for that. */
export const mayReopen = (run: Run): boolean => run.isUndoable && run.ended === 'done' && !run.isForgotten;

/** Returns the payer of a row of this run that `node` caused. */
export const payerOf = (run: Run, node: string = run.starter): Payer => ({
  node: node as NodeId,
  name: run.workflow,
  share: shareOf(run.subject, 'run', run.id),
});

/** Returns the payer of a row that belongs to another share than the run's, or that outlasts the run and has none. */
export const payerWith = (run: Run, share?: Payer['share']): Payer => ({
  node: run.starter,
  name: run.workflow,
  share,
});

/** Returns the name under which the owner of a run finds it. */
export const ownerKeyOf = ({ owner, agent }: Run): string => (agent === undefined ? `${owner}` : asHost(`${owner}`));

/** Returns the agent to which a run belongs, as its call or as a descendant of one. */
export const agentOf = (run: Run): string | undefined => run.agent ?? run.forAgent;

/** Returns the subject that has started a workflow itself, and not as a child or a durable call. */
export const subjectOf = (run: Run): string | undefined =>
  (run.agent ?? run.parent) === undefined ? run.subject : undefined;

/** An id with a slash decides the home of its run. If it begins with the run's agent, it is found through that agent. */
export function needsPath(run: Run): boolean {
  const agent = agentOf(run);
  return run.id.includes('/') && !(agent?.includes('/') && run.id.startsWith(`${agentInIds(agent)}/`));
}

/** Something that the packed index finds runs by. It must not change once a run is saved. */
export interface IndexedBy {
  /** The word is stored. */
  readonly name: string;
  /** The values are ids of runs, so the index keeps those of one period together. */
  readonly isId?: true;
  of(run: Run): string | undefined;
}

export const indexedBy = {
  id: { name: 'id', isId: true, of: (run) => run.id },
  agent: { name: 'agent', of: agentOf },
  subject: { name: 'subject', of: (run) => run.subject },
  requester: { name: 'requester', of: subjectOf },
} satisfies Record<string, IndexedBy>;

/**
 * Returns digits that ids share if they were generated at about the same time: from the stamp in a key (`stampOf`), or
 * from the counter in the id of a workflow's run. An id that only looks like one of these is found just as well.
 */
const periodOf = (id: string): string | undefined =>
  (/:(?:auto\.)?[\da-f]{4}([\da-f]{4})/.exec(id) ?? /-[\da-f]{5}([\da-f]{4})[\da-f]{3}(?:\/|$)/.exec(id))?.[1];

export const hashInIndex = ({ name, isId }: IndexedBy, value: string): number =>
  hashOf(`${name} ${value}`, isId && periodOf(value));

/** Returns whether a run began with the rule `packedIndex`. Other runs stay in the plain indexes until they expire. */
export const isPacked = ({ rows, follows }: RowContext, { id, number }: Run): boolean =>
  follows(storeRules.packedIndex) && rows.get(numbers, [id]) !== number;

/** Returns whether a run has ended or is being undone. */
export const hasStopped = ({ ended, undoing }: Run): boolean => (ended ?? undoing) !== undefined;
