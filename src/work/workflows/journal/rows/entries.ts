/** The entries of a run, and the rows that follow from them: which calls have ended or are undone, and which wait how long. */

import { isExtended } from '../../../../base/encoding/extensions.ts';
import { valueBytes } from '../../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowDeadline, RowReader, Rows, RunCall } from '../../../../protocols/store/declare.ts';
import { endOfDelay, timeOfDate } from '../../../../protocols/store/declare.ts';
import { type Entry, involvesOthers, isLargeValue, isNote, type WholeEntry, type Written } from '../commands.ts';
import { type Change, maxRunsAtOnce } from './change.ts';
import { noteQuestion } from './questions.ts';
import { payerOf, type Run } from './run.ts';
import { calls, entries, labels, part, results, type StoredEntry, timeouts, undone, waits } from './tables.ts';
import { approvals, isOfKind } from './waits.ts';

/** Values up to this size stay in their entry, and in an outline. A row of their own would take more space. */
const maxShortBytes = 64;

export const isShort = (value: Uint8Array): boolean => value.length <= maxShortBytes && !isLargeValue(value);

/** The most calls of a run that is not large (`large-runs.ts`). */
const maxSmallCalls = 10_000;

/** Returns whether an entry with this value, or of this call, makes its run large. */
export const makesLarge = (value: Uint8Array | undefined, call = 0): boolean =>
  call >= maxSmallCalls || (value !== undefined && (isLargeValue(value) || isExtended(value)));

/** Returns whether the value of this entry is the result of a step or an event. */
export const isResult = (kind: string, name: string | undefined): boolean =>
  kind === 'done' && !isOfKind(approvals, name ?? '');

/** Appends an entry, and updates the head and the rows that follow from it. */
export function add(rows: Rows, run: Run, entry: WholeEntry): void {
  const { kind, at, node, name, call, value, tries, tookMs } = entry;
  const { number, length: index } = run;
  const payer = payerOf(run, node);
  const isApart = value !== undefined && !isShort(value) && isResult(kind, name);
  if (isApart) rows.put(results, [number, part.result, index], value, payer);
  const writer = node === run.starter ? undefined : node;
  const stored = isApart ? valueBytes(value) : value;
  rows.put(entries, [number, part.entry, index], [kind, at, writer, name, call, stored, tries, tookMs], payer);
  run.length += 1;
  if (isNote(entry)) {
    run.notes += 1;
    return;
  }
  run.lastAt = at;
  run.isLarge ||= makesLarge(value, call);
  if (call === undefined) applyControl(run, entry, index);
  else if (kind === 'done' || kind === 'failed') settle(rows, run, call, node);
  else if (kind === 'waits') {
    const until = entry.timeoutMs === undefined ? ([] as const) : ([at + entry.timeoutMs] as const);
    rows.put(calls, [number, part.call, call], [index, name ?? '', ...until], payer);
    for (const time of until) rows.put(timeouts, [number, part.timeout, time, index], true, payer);
    rows.put(waits, [number, part.wait, index], true, payer);
    rows.put(labels, [number, part.label, name ?? '', index], call, payer);
    run.waiting += 1;
    if (isOfKind(approvals, name ?? '')) noteQuestion(rows, run, name ?? '', index);
  } else {
    rows.put(undone, [number, part.undone, call], true, payer);
    run.spoiled = Math.min(call, run.spoiled ?? call);
  }
}

function settle(rows: Rows, run: Run, call: number, node: string): void {
  const { number } = run;
  const wait = run.waiting > 0 ? rows.get(calls, [number, part.call, call]) : undefined;
  if (wait !== undefined && wait !== true) {
    const [index, label, until] = wait;
    if (until !== undefined) rows.delete(timeouts, [number, part.timeout, until, index]);
    rows.delete(calls, [number, part.call, call]);
    rows.delete(waits, [number, part.wait, index]);
    rows.delete(labels, [number, part.label, label, index]);
    run.waiting -= 1;
  }
  run.settled += 1;
  if (call === run.inOrder) run.inOrder += 1;
  else rows.put(calls, [number, part.call, call], true, payerOf(run, node));
}

/** Applies an entry that belongs to no call. */
function applyControl(run: Run, { kind, at, node, name }: Entry, index: number): void {
  if (kind === 'taken') run.taken = index;
  if (kind === 'taken' || kind === 'resume') run.runningSince = at;
  // With a name, these only tell the owner about the pause of its agent.
  if ((kind === 'pause' || kind === 'resume') && name !== undefined) return;
  if (kind === 'pause' || kind === 'resume' || kind === 'cancel') run.isPaused = kind === 'pause';
  if (kind === 'refused') run.refusal = index;
  else if (kind === 'resume' || kind === 'cancel') run.refusal = undefined;
  if (kind === 'ended') run.ended = name as Run['ended'];
  if ((kind === 'cancel' || kind === 'failing') && run.undoing === undefined) {
    run.undoing = kind === 'cancel' ? 'cancelled' : 'failed';
    run.undoneBy = node as NodeId;
  }
}

/** Returns whether an entry is a duplicate, or is superseded by an earlier entry. */
export function isStale(rows: RowReader, run: Run, entry: Written): boolean {
  if (run.ended !== undefined) return true;
  // The owner had not heard of the cancellation yet, and nothing would cancel this call.
  if (run.undoing !== undefined && involvesOthers(entry)) return true;
  switch (entry.kind) {
    case 'done':
    case 'failed':
    case 'waits': {
      if (entry.call < run.inOrder) return true;
      const hasRows = run.settled > run.inOrder || run.waiting > 0;
      const known = hasRows ? rows.get(calls, [run.number, part.call, entry.call]) : undefined;
      return entry.kind === 'waits' ? known !== undefined : known === true;
    }
    case 'undone':
    case 'notUndone':
      return rows.has(undone, [run.number, part.undone, entry.call]);
    case 'failing':
    case 'continued':
      return run.undoing !== undefined;
    case 'ended':
      return (run.undoing ?? 'done') !== entry.name;
    case 'refused':
    case 'left':
    case 'began':
    case 'retrying':
    case 'idle':
    case 'ofPart':
      return false;
  }
}

export const isWaiting = (rows: RowReader, [run, call]: RunCall): boolean =>
  Array.isArray(rows.get(calls, [run, part.call, call]));

/** Returns an entry that exists. */
export function entryAt(rows: RowReader, { number, starter }: Run, index: number): WholeEntry {
  const [kind, at, node = starter, name, call, stored, tries] = rows.get(entries, [
    number,
    part.entry,
    index,
  ]) as StoredEntry;
  const value = typeof stored === 'number' ? rows.get(results, [number, part.result, index]) : stored;
  return { kind, at, node, name, call, value, tries };
}

/** Changes of owner are recorded until a run has this many entries besides those of its calls. */
const maxOtherEntries = 40_000;

/** Records a change of owner. Correctness does not depend on it, so a run that moves without end stops growing. */
export function addMove(rows: Rows, run: Run, entry: WholeEntry): void {
  if (run.length - run.notes - 3 * (run.settled + run.waiting) < maxOtherEntries) add(rows, run, entry);
}

export const timeoutPrefix = 'waits ';

export const timeoutTimer = ({ number }: Run, at: number): RowDeadline => ({
  at,
  key: `${timeoutPrefix}${number}`,
  kind: 'timer',
});

/** Yields the first waits that have a timeout: the date at which each ends, and the index of its entry. */
export const timeoutsOf = ({ rows, context }: Change, run: Run, count: number) =>
  rows
    .range(timeouts, [run.number, part.timeout])
    .take(count)
    .map(([[, , until, index]]) => {
      const at = context.setBack ? endOfDelay(entryAt(rows, run, index).at, until, context) : until;
      return { at, index };
    });

/** Sets the one deadline of a run to the earliest timeout of its waits. */
export function watchTimeouts(change: Change, run: Run): void {
  const { context } = change;
  const isWaiting = run.ended === undefined && run.waiting > 0;
  // A wait that began before the date was set back is listed too late.
  const first = isWaiting ? [...timeoutsOf(change, run, context.setBack ? maxRunsAtOnce : 1)] : [];
  const at = first.length === 0 ? undefined : timeOfDate(Math.min(...first.map((wait) => wait.at)), context);
  if (at === run.timeoutAt) return;
  if (run.timeoutAt !== undefined) context.unschedule(timeoutTimer(run, run.timeoutAt));
  if (at !== undefined) context.schedule(timeoutTimer(run, at), payerOf(run));
  run.timeoutAt = at;
}
