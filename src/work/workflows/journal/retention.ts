/** How long an ended run is kept. */

import { hash } from 'node:crypto';
import type { Dependent } from '../../../base/dependent.ts';
import type { Answer, RowContext, RowDeadline, RowReader, Rows } from '../../../protocols/store/declare.ts';
import { corrected, timeOfDate } from '../../../protocols/store/declare.ts';
import type { Store } from '../../../protocols/store/store.ts';
import { forEver, isCleanup } from './commands.ts';
import { refused } from './refusals.ts';
import type { Head } from './replies.ts';
import { bitsOf } from './rows/bloom.ts';
import { type Change, letterOf } from './rows/change.ts';
import { isOwed, mayReopen, payerOf, payerWith, type Run } from './rows/run.ts';
import { children, part, usedIds, usedKeys } from './rows/tables.ts';
import { journalRules } from './rules.ts';
import { standInWorkflow } from './stand-in-commands.ts';
import { successorOf } from './successors.ts';

/** The default retention, in milliseconds of agreed time. If the space is needed, only a key stays that long. */
export const keptMs = 7 * 24 * 3_600_000;
/** The shortest retention when space is needed, so that those who wait for the run can read its result. */
const readMs = 60_000;
/** The time that a running parent gets to store the result of its child. */
const collectMs = 3_600_000;
/** The time that a dependent gets to store its result, before its home is asked whether it has ended. */
const inquiryMs = 10_000;
/** An undoable run with more undoable ancestors than this is kept until one of them is forgotten. */
const maxAncestors = 16;

/** Whether a caller may rely on the id of this run to prevent a second one. */
export const hasKey = (run: Run): boolean => (run.agent === undefined ? !run.isGenerated : !run.isKeyless);

export const usedKeyPrefix = 'key ';
const digestOf = (id: string): string => hash('sha256', id, 'base64url').slice(0, 22);

/** Keeps the id of a run that goes early in use until `at`. A stand-in that is gone is replaced under its id. */
export function keepKey({ rows, schedule }: RowContext, run: Run, at: number): void {
  if (run.workflow === standInWorkflow) return;
  const digest = digestOf(run.id);
  rows.put(usedKeys, [digest], true, payerWith(run));
  schedule({ at, key: usedKeyPrefix + digest, kind: 'retention' }, payerWith(run));
}

/** Refuses the id of a run of which only the key is left. A group without such keys saves the digest. */
export const refusalOfUsedKey = (rows: RowReader, id: string): Answer | undefined =>
  rows.first(usedKeys, []) !== undefined && rows.has(usedKeys, [digestOf(id)])
    ? refused('CONFLICT', { id, reason: 'result-deleted' })
    : undefined;

/** Returns what would be lost with an ended run, besides its history. */
export function keptFor(run: Run): Head['keptFor'] {
  if (isOwed(run)) return 'debt';
  if ((run.dependent ?? run.sender?.pledge?.seal) !== undefined) return 'dependent';
  return hasKey(run) ? 'key' : undefined;
}

/** A kind's own retention does not let its calls without a key push out the keys of others. */
const mayGoEarly = ({ keepMs, isKeyless }: Run): boolean => keepMs === undefined || isKeyless;

const expiryOf = (run: Run, at: number): RowDeadline => ({
  at,
  key: run.number,
  kind: mayGoEarly(run) && !run.isOverdue && run.dependent === undefined ? 'spare' : 'retention',
});

/** Returns the agreed time of a date in a run. */
const timeOf = ({ context }: Change, past: number): number => timeOfDate(corrected(past, context), context);

function keepUntil({ context }: Change, run: Run, at: number): void {
  run.expiresAt = at;
  context.schedule(expiryOf(run, at), payerOf(run));
}

/** Begins the retention of a run that has ended. */
export function keep(change: Change, run: Run): void {
  if (isOwed(run)) return;
  if (run.keepMs === forEver && !mayGoEarly(run)) return;
  // A cleanup holds the state of a deleted agent, which only a rerun may still need.
  const isSpent = run.ended === 'done' && isCleanup(run.workflow) && change.context.follows(journalRules.cleanups);
  const { keepMs = isSpent ? readMs : keptMs } = run;
  if (run.dependent !== undefined) keepUntil(change, run, change.time + Math.min(keepMs, inquiryMs));
  else keepUntil(change, run, Math.min(forEver, timeOf(change, run.lastAt) + keepMs));
}

interface KeptFor {
  readonly dependent: Dependent;
  /** The name of the run's own home. */
  readonly home: string;
}

/** Returns the field of `journal.start` that names a dependent. Work in the run's own home needs none. */
export function dependentField({ home }: Store, dependent: Dependent): { readonly keptFor?: KeptFor } {
  return dependent.home === home ? {} : { keptFor: { dependent, home } };
}

/** A key belongs to one step, so a run has only the dependent that has sent it last. */
export function keepFor(change: Change, run: Run, { dependent, home }: KeptFor): void {
  run.home = home;
  setDependent(change, run, dependent);
}

export function setDependent(change: Change, run: Run, dependent: Dependent | undefined): void {
  unschedule(change, run);
  run.dependent = dependent;
  if (run.ended !== undefined) keep(change, run);
}

/** Asks whether the dependent of a run has ended. The pauses double, so a year of absence leaves about 20 inquiries. */
function inquire(change: Change, run: Run, dependent: Dependent): void {
  const { time, letters } = change;
  const { id, subject } = run;
  const from = run.home as string;
  letters.push(letterOf(run, { kind: 'inquiry', id, subject, dependent, from }, { from, to: dependent.home }));
  unschedule(change, run);
  keepUntil(change, run, time + Math.max(inquiryMs, time - timeOf(change, run.lastAt)));
}

/** Returns whether an open run may still undo this one, itself or through the runs between them. */
export function mayBeUndone({ runs }: Change, run: Run): boolean {
  let child = run;
  for (let depth = 0; depth < maxAncestors; depth++) {
    const parent = child.isUndoable && child.parent !== undefined ? runs.get(child.parent) : undefined;
    if (parent === undefined || parent.ended === undefined) return parent !== undefined;
    if (!mayReopen(parent)) return false;
    child = parent;
  }
  return true;
}

/** Returns whether the parent of an ended run may still need its result. If the run were gone, it would start again. */
export function isAwaited(change: Change, run: Run): boolean {
  if (mayBeUndone(change, run)) return true;
  const { runs, time } = change;
  const parent = run.parent === undefined ? undefined : runs.get(run.parent);
  if (parent === undefined || parent.ended !== undefined) return false;
  const isExecuting = change.phaseOf(parent).name === 'executing';
  return !isExecuting || Math.max(timeOf(change, parent.runningSince), timeOf(change, run.lastAt)) > time - collectMs;
}

/** Forgets a run whose retention has ended, unless somebody may be about to read its result, or to signal its rerun. */
export function expire(change: Change, run: Run): void {
  if (run.dependent !== undefined) {
    inquire(change, run, run.dependent);
    return;
  }
  const { time } = change;
  const readBy = mayGoEarly(run) ? timeOf(change, run.lastAt) + readMs : time;
  const isNeeded = run.copiers > 0 || isAwaited(change, run) || successorOf(change, run) !== undefined;
  const neededUntil = isNeeded ? time + collectMs : readBy;
  const until = Math.max(neededUntil, run.sender?.pledge?.seal?.keepUntil ?? 0);
  if (until <= time) forget(change, run);
  else {
    unschedule(change, run);
    run.isOverdue = true;
    keepUntil(change, run, until);
  }
}

export function unschedule({ context }: Change, run: Run): void {
  if (run.expiresAt !== undefined) context.unschedule(expiryOf(run, run.expiresAt));
  run.expiresAt = undefined;
}

/** Hides an ended run at once, and frees its id. Its rows are deleted as deferred work. */
export function forget(change: Change, run: Run): void {
  if (!run.isGenerated) rememberId(change.rows, run);
  unschedule(change, run);
  if (run.parent !== undefined) change.rows.delete(children, [run.parent, part.child, run.number]);
  run.isForgotten = true;
  change.deferred.add(run);
}

/**
 * The ids of forgotten runs are in a Bloom filter, because a new run with such an id needs other keys for its steps. It
 * has about 200 KB when full. An error only makes the keys of a run longer.
 */
const usedIdBlocks = 1_024;

export function mayHaveBeenUsed(rows: RowReader, id: string): boolean {
  const bits = bitsOf(id, usedIdBlocks);
  return bits.isIn(rows.get(usedIds, [bits.block]));
}

function rememberId(rows: Rows, { id, starter }: Run): void {
  const bits = bitsOf(id, usedIdBlocks);
  const stored = rows.get(usedIds, [bits.block]);
  if (!bits.isIn(stored)) rows.put(usedIds, [bits.block], bits.addedTo(stored), { node: starter, name: '' });
}
