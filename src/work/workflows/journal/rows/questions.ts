/** The identity of a wait, and which question a name alone may answer. */
import { createHash } from 'node:crypto';
import type { Rows } from '../../../../protocols/store/declare.ts';
import { bitsOf } from './bloom.ts';
import { mailboxOf, payerOf, type Run } from './run.ts';
import { asked, everAsked, mail, part } from './tables.ts';

/** The size of the filter of the names that a run has asked. An error only means that an answer needs the id. */
const blocks = 16;

/** Returns the id of the wait at this index of the journal. Users keep these ids, so they must never change. */
export function waitIdOf(run: Pick<Run, 'id' | 'startedAt'> & Partial<Run>, index: number): string {
  const unique = `${run.startedAt} ${run.isReused ? run.number : 0} ${index} ${run.id}`;
  return `q${index}-${createHash('sha256').update(unique).digest('hex').slice(0, 12)}`;
}

/** Returns the index in the id of a wait, or undefined if this text is no such id. */
export function indexIn(text: string): number | undefined {
  const [, index] = /^q(\d{1,15})-[\da-f]{12}$/.exec(text) ?? [];
  return index === undefined ? undefined : Number(index);
}

/** Records that the entry at this index asks for an approval. */
export function noteQuestion(rows: Rows, run: Run, label: string, index: number): void {
  if (rows.has(asked, [run.number, part.asked, label])) return;
  const bits = bitsOf(label, blocks);
  const key: [number, typeof mail.asked, number] = [mailboxOf(run), mail.asked, bits.block];
  const stored = rows.get(everAsked, key);
  const isFirst = run.continued === 0 || !bits.isIn(stored);
  rows.put(asked, [run.number, part.asked, label], isFirst ? index : -1, payerOf(run));
  rows.put(everAsked, key, bits.addedTo(stored), payerOf(run));
}
