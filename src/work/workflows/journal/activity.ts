/** What running runs are doing, as the ends of their journals and their children show it. A status says that. */

import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { bytes, integer, type RowReader } from '../../../protocols/store/declare.ts';
import type { Declared } from './rows/change.ts';
import { suspended } from './rows/holds.ts';
import { findRun, isHalted, isOutOfQueue, type Run, readRun } from './rows/run.ts';
import { children, doubts, entries, open, part } from './rows/tables.ts';
import { parseLabel } from './rows/waits.ts';

const activitySchema = v.object({
  /** The latest `retrying` note of an open step. */
  retry: v.optional(v.object({ name: v.string(), tries: integer, at: v.number(), error: v.optional(bytes()) })),
  /** The value of the note of the latest open sleep. */
  sleep: v.optional(bytes()),
  /** An open child: one that is halted, or else the oldest. */
  child: v.optional(v.string()),
  /** The first lock that is in doubt. */
  doubted: v.optional(v.string()),
  /** The date until which a limit holds a message back. */
  heldUntil: v.optional(v.number()),
  /** A step has begun, and has neither failed nor ended. */
  isWorking: v.boolean(),
});
export type Activity = v.InferOutput<typeof activitySchema>;
/** One item for each of the first runs that were asked for. */
export const activitiesSchema = v.pipe(v.array(activitySchema), v.minLength(1));

/** An open call is found if no more entries of calls follow its note. */
const maxCallEntries = 32;
/** The entries of changes of owner add up during a long sleep. So many of all entries are read, and of the children. */
const maxRead = 256;
/** An answer ends when it has taken this many rows, or has this many bytes. Its last item may exceed that. */
const maxRows = 1_000;
const maxBytes = 48 * 1024;
/** Larger values are not those of a sleep. */
export const maxSleepBytes = 64;

interface Budget {
  rows: number;
}

export function activitiesOf(rows: RowReader, declared: Declared, ids: readonly string[]): Activity[] {
  const all: Activity[] = [];
  const budget = { rows: maxRows };
  let room = maxBytes;
  for (const id of ids) {
    const run = findRun(rows, id);
    const one =
      run === undefined || run.ended !== undefined ? { isWorking: false } : activityOf(rows, declared, run, budget);
    all.push(one);
    budget.rows -= 2;
    room -=
      (one.retry?.error?.length ?? 0) +
      Buffer.byteLength(`${one.retry?.name}${one.child ?? one.doubted}`) +
      2 * maxSleepBytes;
    if (budget.rows <= 0 || room <= 0) break;
  }
  return all;
}

function activityOf(rows: RowReader, declared: Declared, run: Run, budget: Budget): Activity {
  if (declared.phaseOf(run).holds.includes(suspended))
    return { doubted: rows.first(doubts, [run.number])?.[1].lock, isWorking: false };
  const waitsForItsDate = run.dueDate !== undefined && run.token === 0;
  if (waitsForItsDate) return { sleep: encodeValue({ until: run.dueDate }), isWorking: false };
  if (isOutOfQueue(run)) return { heldUntil: run.parkedDate ?? run.parkedUntil, isWorking: false };
  const child = childOf(rows, declared, run, budget);
  const found: Activity = { child, isWorking: false };
  /** The calls that have ended, or that a later note shows as retrying. */
  const explained = new Set<number>();
  const begun = new Set<number>();
  let left = maxCallEntries;
  const latest = run.notes === 0 ? [] : rows.range(entries, [run.number, part.entry], { reverse: true }).take(maxRead);
  for (const [, [kind, at, , name = '', call, stored, tries = 0]] of latest) {
    budget.rows -= 1;
    // The calls that were open when the undoing began are withdrawn.
    if (kind === 'failing' || kind === 'cancel' || left === 0) break;
    if (call === undefined) continue;
    left -= 1;
    if (explained.has(call)) continue;
    const value = typeof stored === 'object' ? stored : undefined;
    if (kind !== 'began') explained.add(call);
    if (kind === 'retrying') found.retry ??= { name, tries, at, error: value };
    if (kind !== 'began' || (child !== undefined && name.startsWith('run '))) continue;
    const meaning = value && parseLabel(declared.waits, name).kind?.meaningOfNote?.(value);
    if (meaning === 'waits') continue;
    const isDelayed = meaning === 'sleeps';
    // An earlier note of this call has only the marks of a serving client, and must not count as work.
    if (isDelayed) explained.add(call);
    if (name !== 'sleep' && !isDelayed) begun.add(call);
    else if (value !== undefined && value.length <= maxSleepBytes) found.sleep ??= value;
  }
  return { ...found, isWorking: begun.difference(explained).size > 0 };
}

/** Returns whether a note has a field. One above `mostBytes` is not decoded, and has none. */
export function noteHas(field: string, note: Uint8Array, mostBytes: number): boolean {
  const found = note.length <= mostBytes ? decodeValue(note) : undefined;
  return found?.ok === true && fieldOf(found.value, field) !== undefined;
}

function childOf(rows: RowReader, { phaseOf }: Declared, { number }: Run, budget: Budget): string | undefined {
  let oldest: string | undefined;
  for (const [[, , its]] of rows.range(children, [number, part.child], { reverse: true }).take(maxRead)) {
    const child = rows.has(open, [its]) ? readRun(rows, its) : undefined;
    budget.rows -= child === undefined ? 2 : 3;
    if (child !== undefined && isHalted(phaseOf(child).state)) return child.id;
    oldest = child?.id ?? oldest;
  }
  return oldest;
}
