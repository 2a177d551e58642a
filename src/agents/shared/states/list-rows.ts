/**
 * The rows of agents' lists. What one save adds to a list is one row: a *segment*, under the index of its first item.
 *
 * Invariant: the segments below a list's length cover it without gaps or overlaps. Those beyond wait to be deleted.
 */

import { type Payer, type RowContext, type RowReader, shareOf, table } from '../../../protocols/store/declare.ts';
import { type ListEdit, maxLists, type Segment } from './commands.ts';
import { agentRules } from './rules.ts';

/** The revision changes whenever items are replaced, and stays when some are added. */
type Length = readonly [length: number, node: Payer['node'], revision?: number];

const lengths = table<[id: string, list: string], Length>('states.list');
/** After a truncation, `items` may have more than `count`. */
const segments = table<[id: string, list: string, start: number], readonly [count: number, items: Uint8Array]>(
  'states.items',
);

/** The most segments that one call reads or sweeps. */
const portion = 500;
/** A page ends when it has this many bytes. Its last segment may exceed that. */
const pageBytes = 64 * 1024;

const lengthOf = (rows: RowReader, id: string, list: string): number => rows.get(lengths, [id, list])?.[0] ?? 0;

export const revisionOfList = (rows: RowReader, id: string, list: string): number =>
  rows.get(lengths, [id, list])?.[2] ?? 0;

export const listsOf = (rows: RowReader, id: string): (readonly [list: string, length: number])[] => [
  ...rows.range(lengths, [id]).flatMap(([[, list], [length]]) => (length > 0 ? [[list, length] as const] : [])),
];

const segmentAt = (rows: RowReader, id: string, list: string, index: number) =>
  rows.first(segments, [id, list], { from: [id, list, index], reverse: true });

/** Returns false if an edit would leave a gap, or too many lists. The command must then be refused. */
export function editLists(id: string, edits: readonly ListEdit[], payer: Payer, context: RowContext): boolean {
  const { rows } = context;
  let isCut = false;
  for (const [list, from, count, items] of edits) {
    const [length = 0, , former] = rows.get(lengths, [id, list]) ?? [];
    if (from > length) return false;
    isCut ||= from < length || from + count === 0;
    const [key, last] = (from > 0 && from < length && segmentAt(rows, id, list, from - 1)) || [];
    if (key !== undefined && last !== undefined) {
      const share = shareOf(rows.subjectOf(segments, key), 'agent', id);
      rows.put(segments, key, [from - key[2], last[1]], { ...payer, share });
    }
    for (const [covered] of rows.range(segments, [id, list], { from: [id, list, from] })) {
      if (covered[2] >= from + count) break;
      rows.delete(segments, covered);
    }
    if (count > 0) rows.put(segments, [id, list, from], [count, items], payer);
    const revision =
      context.follows(agentRules.listRevisions) && (from === 0 || from < length) ? context.nextToken() : former;
    const row = [from + count, payer.node] as const;
    rows.put(lengths, [id, list], revision === undefined ? row : [...row, revision], payer);
  }
  if (isCut) sweepLists(id, context);
  return edits.every(([, from]) => from > 0) || listsOf(rows, id).length <= maxLists;
}

export function deleteLists(id: string, payer: Payer, context: RowContext): void {
  for (const [list] of listsOf(context.rows, id)) context.rows.put(lengths, [id, list], [0, payer.node], payer);
  sweepLists(id, context);
}

/** Deletes a portion of the segments that lie beyond their list's length. */
export function sweepLists(id: string, { rows, schedule, time }: RowContext): void {
  let left = portion;
  for (const [[, list], [length, node]] of rows.range(lengths, [id])) {
    for (const [key] of rows.range(segments, [id, list], { from: [id, list, length] }).take(left)) {
      rows.delete(segments, key);
      left -= 1;
    }
    if (left === 0) {
      schedule({ at: time, key: id, kind: 'retention' }, { node, name: '' });
      return;
    }
    if (length === 0) rows.delete(lengths, [id, list]);
  }
}

/** Returns the first of the segments that hold the items from `start` to before `end`. */
export function pageOfItems(rows: RowReader, id: string, list: string, start: number, end: number): Segment[] {
  const before = Math.min(end, lengthOf(rows, id, list));
  const [from] = (start < before && segmentAt(rows, id, list, start)) || [];
  const page: Segment[] = [];
  let room = pageBytes;
  for (const [key, [count, items]] of from ? rows.range(segments, [id, list], { from }).take(portion) : []) {
    if (key[2] >= before || room <= 0) break;
    page.push([key[2], count, items]);
    room -= items.length;
  }
  return page;
}
