/**
 * What lets a holder follow many documents without asking about each: a numbered notice of every change, sums of the
 * last positions in a range of names, and a list of the latest deletions.
 */

import { type Item, type Summary, summarize, tagOf } from '../../../crdt/documents/comparison.ts';
import { covers } from '../../../crdt/documents/names.ts';
import { type RowContext, type RowReader, table, uncharged } from '../../../protocols/store/declare.ts';
import { agentRules } from '../states/rules.ts';
import { changesTopic, type Deletions, type Notice, type QueryOf } from './commands.ts';
import { heads, nextNumber, tombstoneOf } from './store.ts';

/** `listed` counts the rows of `deletions`, which has all that came after `floor`. */
type Tally = readonly [lastNotice: number, listed: number, floor: number];

const tally = table<[], Tally>('documents.changes');
/** By the number of the notice. Like a tombstone, a row has only the hash of the name. */
const deletions = table<[notice: number], string>('documents.deletion');

/** A holder that has missed more deletions asks about each of its copies. They fit into one answer. */
const maxListedDeletions = 2_048;
/** The heads that one query reads. */
const maxRead = 8_192;

const tallyOf = (rows: RowReader): Tally => rows.get(tally, []) ?? [0, 0, 0];

export const lastNoticeOf = (rows: RowReader): number => tallyOf(rows)[0];

/** `last` is the document's new position, or 0 if it was deleted. */
export function noteChange(name: string, last: number, context: RowContext): void {
  const { rows, follows } = context;
  if (!follows(agentRules.documentChanges)) return;
  let [previous, listed, floor] = tallyOf(rows);
  const number = nextNumber(previous, context);
  if (last === 0) {
    rows.put(deletions, [number], tombstoneOf(name)[0], uncharged);
    listed += 1;
  }
  if (listed > maxListedDeletions) {
    [[floor]] = rows.first(deletions, []) as readonly [[number], string];
    rows.delete(deletions, [floor]);
    listed -= 1;
  }
  rows.put(tally, [], [number, listed, floor], uncharged);
  context.emit(changesTopic, { previous, number, name, last } satisfies Notice);
}

export function deletionsAfter(rows: RowReader, after: number): Deletions {
  const [lastNotice, , floor] = tallyOf(rows);
  // 0 is the number of a holder that has never asked, and of all deletions from before the list.
  const through = Math.max(lastNotice, 1);
  if (after === 0 || after < floor) return { through };
  return { through, hashes: Array.from(rows.range(deletions, [], { after: [after] }), ([, hash]) => hash) };
}

export function compareHeads(rows: RowReader, { names, ranges }: QueryOf<'compare'>): Summary[] {
  function* read(after: string): Generator<Item, undefined> {
    const start = after < names.start ? { from: [names.start] as [string] } : { after: [after] as [string] };
    for (const [[name], { last }] of rows.range(heads, [], start)) {
      if (!covers(names, name)) return;
      yield [name, tagOf(name, last)];
    }
  }
  return summarize(ranges, read, maxRead);
}
