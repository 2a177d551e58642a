/**
 * The compacted log of a mirrored map: the key of each entry under the version of its latest change, and a tombstone for
 * each deletion. It is complete from its *horizon* on. The hub keeps nothing for a site, whose cursor is a version.
 */
import type * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { entries, lastChange } from '../../../../protocols/coordination/primitives/atoms/map-reducer.ts';
import {
  type Payer,
  type RowContext,
  type RowDeadline,
  type RowReader,
  table,
} from '../../../../protocols/store/declare.ts';
import { isMirrorable } from './names.ts';
import { Page } from './page.ts';
import { type Change, type changesPage, type headsPage, noticesTopic, type QueryOf } from './requests.ts';

const log = table<[map: string, version: number], string>('map.log');
const horizons = table<[map: string], number>('map.horizon');
/** `notices` counts changes since the first `map.track`. Sites with a cursor below `restored` must compare. */
const counters = table<[name: 'notices' | 'restored'], number>('map.mirroring');

/**
 * The hub remembers a deletion from a mirrored map for this long. A site that was off for longer finds it by comparing.
 * @limit Links
 */
const keepTombstoneMs = 180 * 86_400_000;
/** How long the deletion of a user's entry is logged. Its key may name the user, who may have been erased. */
const keepPersonalMs = 600_000;

const payerOf = (name: string): Payer => ({ node: '' as NodeId, name });

export const noticesIn = (rows: RowReader): number | undefined => rows.get(counters, ['notices']);
export const isLogged = (rows: RowReader, name: string): boolean => rows.has(horizons, [name]);

export function beginLogs(names: readonly string[], { rows, nextToken }: RowContext): void {
  if (noticesIn(rows) === undefined) rows.put(counters, ['notices'], 0, payerOf(''));
  for (const name of names) {
    if (rows.has(lastChange, [name]) && !isLogged(rows, name)) rows.put(horizons, [name], nextToken(), payerOf(name));
  }
}

/** Tells the hub's nodes of a change. Notices are numbered, so a node can tell that it has missed one. */
export function notify(name: string, key: string, { rows, emit }: RowContext): void {
  const number = (noticesIn(rows) ?? 0) + 1;
  rows.put(counters, ['notices'], number, payerOf(''));
  emit(noticesTopic, { number, name, key });
}

export interface Replaced {
  readonly version: number;
  readonly isPersonal: boolean;
}

/** Logs the change that a map has just made. */
export function append(name: string, key: string, replaced: Replaced, { rows, schedule, time }: RowContext): void {
  const version = rows.get(lastChange, [name]) as number;
  rows.delete(log, [name, replaced.version]);
  rows.put(log, [name, version], key, payerOf(name));
  if (rows.has(entries, [name, key])) return;
  const at = time + (replaced.isPersonal ? keepPersonalMs : keepTombstoneMs);
  schedule({ at, key: `${version} ${name}`, kind: 'spare' }, payerOf(name));
}

export function dropTombstone(deadline: RowDeadline, { rows }: RowContext): void {
  const key = String(deadline.key);
  const version = Number.parseInt(key, 10);
  const name = key.slice(key.indexOf(' ') + 1);
  rows.delete(log, [name, version]);
  if (version > (rows.get(horizons, [name]) ?? version)) rows.put(horizons, [name], version, payerOf(name));
}

/** Ends the log of a map that has stayed empty, and was forgotten. */
export function endLogIfGone(name: string, context: RowContext): void {
  if (!context.rows.has(lastChange, [name]) && context.rows.delete(horizons, [name])) notify(name, '', context);
}

/** Sites may hold changes that a restore has lost, so it moves every horizon beyond their cursors. */
export function onRestored({ rows, nextToken }: RowContext): void {
  if (noticesIn(rows) !== undefined) rows.put(counters, ['restored'], nextToken(), payerOf(''));
}

function spanOf(rows: RowReader, name: string): { readonly horizon: number; readonly head: number } {
  const own = rows.get(horizons, [name]);
  if (own === undefined) return { horizon: Number.POSITIVE_INFINITY, head: 0 };
  const horizon = Math.max(own, rows.get(counters, ['restored']) ?? 0);
  return { horizon, head: Math.max(horizon, rows.get(lastChange, [name]) ?? 0) };
}

export function headsOf(
  rows: RowReader,
  { start, isPrefix, after }: QueryOf<'heads'>,
): v.InferOutput<typeof headsPage> {
  const page = new Page();
  const heads: [string, number][] = [];
  for (const [[name]] of rows.range(lastChange, [], after === undefined ? { from: [start] } : { after: [after] })) {
    if (isPrefix ? !name.startsWith(start) : name !== start) break;
    if (!page.admits(name)) return { heads, next: page.last };
    if (isMirrorable(name)) heads.push([name, spanOf(rows, name).head]);
  }
  return { heads };
}

export function changesOf(rows: RowReader, { name, cursor }: QueryOf<'changes'>): v.InferOutput<typeof changesPage> {
  const { horizon, head } = spanOf(rows, name);
  const hasGap = cursor < horizon || cursor > head;
  const page = new Page();
  const changes: [...Change][] = [];
  let reached = cursor;
  for (const [[, version], key] of rows.range(log, [name], { after: [name, cursor] })) {
    const [value, latest = version] = rows.get(entries, [name, key]) ?? [];
    if (!page.admits(key, value)) return { changes, cursor: reached, hasMore: true, hasGap };
    // A key that was deleted and set again has a later row.
    if (latest === version) changes.push([key, value]);
    reached = version;
  }
  return { changes, cursor: head, hasMore: false, hasGap };
}
